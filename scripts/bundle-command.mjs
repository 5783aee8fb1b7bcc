// Bundles Epoxy's own modules for the `epoxy` command, so that it starts quickly. Its packages stay
// in node_modules (spec/decisions/0027).
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

const root = fileURLToPath(new URL("..", import.meta.url));

/**
 * @type {import("esbuild").Plugin} A module finds its assets by `import.meta.url`, so that must
 *   keep naming its own file in dist/.
 */
const compiledLocations = {
  name: "compiled locations",
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/, namespace: "file" }, ({ path }) => {
      const compiled = JSON.stringify(`../${relative(root, path).replace(/\.ts$/, ".js")}`);
      const url = `new URL(${compiled}, import.meta.url).href`;
      return {
        contents: readFileSync(path, "utf8").replaceAll("import.meta.url", url),
        loader: "ts",
      };
    });
  },
};

/**
 * @type {import("esbuild").Plugin} esbuild makes a chunk for each set of commands that share some
 *   modules, so `epoxy get` would load dozens. Here every command imports the program and the
 *   client, which therefore become one chunk.
 */
const oneSharedChunk = {
  name: "one shared chunk",
  setup({ onLoad, onResolve }) {
    onResolve({ filter: /^\./ }, ({ kind, path, resolveDir }) =>
      kind === "dynamic-import"
        ? { path: relative(root, resolve(resolveDir, path)), namespace: "on-demand" }
        : null,
    );
    onLoad({ filter: /./, namespace: "on-demand" }, ({ path }) => ({
      contents: `import "./cli/run.ts"; import "./cli/context.ts"; export * from ${JSON.stringify(`./${path}`)};`,
      resolveDir: root,
    }));
  },
};

/**
 * Writes `main.js`, a chunk for each part that is loaded on demand, and their source maps.
 *
 * @param {string} outdir becomes dist/cli-bundle/
 * @returns {Promise<void>}
 */
export async function bundleCommand(outdir) {
  const { outputFiles } = await build({
    absWorkingDir: root,
    entryPoints: ["cli/main.ts"],
    // The source maps name the sources relative to this folder.
    outdir: "dist/cli-bundle",
    write: false,
    bundle: true,
    splitting: true,
    packages: "external",
    format: "esm",
    platform: "node",
    target: "node20",
    sourcemap: true,
    sourcesContent: false,
    plugins: [compiledLocations, oneSharedChunk],
    logLevel: "error",
  });
  mkdirSync(outdir, { recursive: true });
  for (const { path, contents } of outputFiles)
    writeFileSync(join(outdir, basename(path)), contents);
}
