// Bundles the client for users' own bundlers, and for runtimes other than Node. Both `epoxy/client`
// and the package `epoxy-client` ship these files. The caller supplies esbuild and undici: an
// install of `epoxy-client` from a git URL has them only in that package's folder.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const fetchAgent = fileURLToPath(
  new URL("../epoxy-client/src/transport/fetch-agent.ts", import.meta.url),
);
/** An install from a git URL has its packages only here, where the files of lib/ do not look. */
export const nodePaths = [join(root, "epoxy-client", "node_modules")];
const noHeap = fileURLToPath(new URL("../epoxy-client/src/core/heap-browser.ts", import.meta.url));

/** @type {import("esbuild").Plugin} */
export const useFetch = {
  name: "use fetch",
  setup({ onResolve }) {
    onResolve({ filter: /\/undici-agent\.ts$/ }, () => ({ path: fetchAgent }));
    onResolve({ filter: /\/heap\.ts$/ }, () => ({ path: noHeap }));
  },
};

/**
 * undici reads optional environment variables. Deno without `--allow-env` would prompt or throw, so
 * there the bundle sees none.
 */
const readableEnv = `const readableEnv =
  (globalThis.Deno?.permissions?.querySync?.({ name: "env" }).state ?? "granted") === "granted"
    ? process.env
    : {};`;

/**
 * Writes three bundles and the licences of their packages into `outdir`. `browser.js` sends
 * requests with `fetch`. `standalone.js` is for Node's API and includes undici. `standalone.cjs` is
 * the same as CommonJS, for loaders that cannot require an ES module, such as Jest's.
 *
 * undici is CommonJS and loads Node's modules with `require`, which an ES module lacks. A user's
 * bundle in that format would therefore fail at its start if it took undici from node_modules. Both
 * standalone files define `require` for their own copy. Bun needs that copy too, because it
 * replaces the package undici with a module of its own that has no dispatcher.
 *
 * @param {object} options
 * @param {typeof import("esbuild").build} options.build
 * @param {string} options.undici the path of undici's main file
 * @param {string} options.entry
 * @param {string} options.outdir
 * @returns {Promise<void>}
 */
export async function bundleClient({ build, undici, entry, outdir }) {
  /** @type {import("esbuild").BuildOptions} */
  const common = {
    absWorkingDir: root,
    entryPoints: [entry],
    nodePaths,
    bundle: true,
    format: "esm",
    logLevel: "error",
  };
  /** @type {import("esbuild").BuildOptions} */
  const standalone = {
    ...common,
    platform: "node",
    target: "node20",
    alias: { undici },
    define: { "process.env": "readableEnv" },
  };
  const [, { metafile }] = await Promise.all([
    build({
      ...common,
      outfile: join(outdir, "browser.js"),
      platform: "browser",
      target: "es2022",
      plugins: [useFetch],
      // Feature detection fails in the Edge runtime of Next.js, whose stubs of Node's API throw.
      define: { "globalThis.process": "undefined", setImmediate: "undefined" },
    }),
    build({
      ...standalone,
      outfile: join(outdir, "standalone.js"),
      metafile: true,
      // Not `createRequire(import.meta.url)`: a user's CommonJS bundle has no `import.meta`.
      banner: { js: `const require = process.getBuiltinModule;\n${readableEnv}` },
    }),
    build({
      ...standalone,
      outfile: join(outdir, "standalone.cjs"),
      format: "cjs",
      // CommonJS cannot redeclare `require`, so a parameter shadows it.
      banner: { js: `${readableEnv}\n((require) => {` },
      footer: { js: "})(process.getBuiltinModule);" },
    }),
  ]);
  writeFileSync(join(outdir, "licenses.txt"), licensesOf(Object.keys(metafile.inputs)));
}

/**
 * Marks a copy of the client's declarations as CommonJS. With `"module": "node16"`, TypeScript does
 * not let a CommonJS file import those of an ES module.
 *
 * @param {string} folder
 */
export function markAsCommonJs(folder) {
  writeFileSync(join(folder, "package.json"), '{ "type": "commonjs" }\n');
}

/**
 * The licences of the bundled packages, which must be distributed with their code.
 *
 * @param {string[]} inputs
 * @returns {string}
 */
export function licensesOf(inputs) {
  const folders = new Set(
    inputs.flatMap((input) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(input) ?? []),
  );
  const texts = [...folders].sort().map((folder) => {
    const file = readdirSync(resolve(root, folder)).find((name) => /^licen[cs]e/i.test(name));
    const read = (/** @type {string} */ name) => readFileSync(resolve(root, folder, name), "utf8");
    // A package without the text names its licence in its manifest.
    const text = file === undefined ? JSON.parse(read("package.json")).license : read(file);
    if (typeof text !== "string")
      throw new Error(`${folder} names no licence, so a bundle cannot include it`);
    return `${folder.split("node_modules/").at(-1)}\n\n${text.trim()}\n`;
  });
  return texts.join("\n----\n\n");
}
