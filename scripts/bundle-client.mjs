// Bundles the client for users' own bundlers. Both `epoxy/client` and the package `epoxy-client`
// ship these files. The caller supplies esbuild and undici: an install of `epoxy-client` from a git
// URL has them only in that package's folder.
import { copyFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const fetchAgent = fileURLToPath(
  new URL("../epoxy-client/src/transport/fetch-agent.ts", import.meta.url),
);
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
 * Writes two ES modules into `outdir`. `browser.js` sends requests with `fetch`. `standalone.js` is
 * for Node and includes undici, unchanged.
 *
 * undici is CommonJS and loads Node's modules with `require`, which an ES module lacks. A user's
 * bundle in that format would therefore fail at its start if it took undici from node_modules.
 * `standalone.js` defines `require` for its own copy.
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
  const common = { entryPoints: [entry], bundle: true, format: "esm", logLevel: "error" };
  await Promise.all([
    build({
      ...common,
      outfile: join(outdir, "browser.js"),
      platform: "browser",
      target: "es2022",
      plugins: [useFetch],
    }),
    build({
      ...common,
      outfile: join(outdir, "standalone.js"),
      platform: "node",
      target: "node20",
      alias: { undici },
      // Not `createRequire(import.meta.url)`: a user's CommonJS bundle has no `import.meta`.
      banner: { js: "const require = process.getBuiltinModule;" },
    }),
  ]);
  copyFileSync(join(dirname(undici), "LICENSE"), join(outdir, "LICENSE-undici.txt"));
}
