// Compiles the test files of one process ahead of time. tsx would resolve each module again in
// every process, on a second thread, and it names every closure at run time, which slows down the
// simulated clusters.
import { readFile } from "node:fs/promises";
import { dirname, extname } from "node:path";
import { pathToFileURL } from "node:url";
import { build, transform } from "esbuild";
import { root } from "../setup/run.mjs";
import { pathOf } from "./plan.mjs";

/**
 * @type {import("esbuild").Plugin} A module finds its assets by `import.meta`, so that must keep
 *   naming the source file.
 */
const sourceLocations = {
  name: "source locations",
  setup({ onLoad }) {
    onLoad({ filter: /\.(ts|mjs)$/, namespace: "file" }, async ({ path }) => {
      if (path.includes("node_modules")) return null;
      const text = await readFile(path, "utf8");
      if (!text.includes("import.meta")) return null;
      const define = {
        "import.meta.url": JSON.stringify(pathToFileURL(path).href),
        "import.meta.dirname": JSON.stringify(dirname(path)),
        "import.meta.filename": JSON.stringify(path),
      };
      const loader = extname(path) === ".ts" ? "ts" : "js";
      return {
        contents: (await transform(text, { define, loader, sourcefile: path, sourcemap: "inline" }))
          .code,
      };
    });
  },
};

/**
 * @type {import("esbuild").Plugin} Packages load from node_modules, except typebox, which consists
 *   of hundreds of modules.
 */
const installedPackages = {
  name: "installed packages",
  setup({ onResolve }) {
    onResolve({ filter: /^[^./]/ }, ({ path }) =>
      path.startsWith("typebox") ? null : { path, external: true },
    );
  },
};

/**
 * Gives each test file a `test` that does not declare the omitted cases. Node 20 has no
 * `--test-skip-pattern`.
 *
 * @param {readonly string[]} files
 * @param {import("./plan.mjs").Cases} omitted
 * @returns {import("esbuild").Plugin}
 */
function withoutCases(files, omitted) {
  const namespace = "quick-cases";
  return {
    name: "without cases",
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^node:test$/, namespace: "file" }, ({ importer }) => {
        // A case that a helper declares can be attributed to a file only if the process has no
        // other.
        const path =
          files.length === 1 ? files[0] : files.find((file) => pathOf(file) === importer);
        return path !== undefined && path in omitted ? { path, namespace } : null;
      });
      onLoad({ filter: /^/, namespace }, ({ path }) => ({
        contents: `import { test as declare } from "node:test";
          export { after, afterEach, before, beforeEach, describe, mock } from "node:test";
          const omitted = new Set(${JSON.stringify(omitted[path])});
          export const test = Object.assign((name, ...rest) => (omitted.has(name) ? undefined : declare(name, ...rest)), declare);`,
      }));
    },
  };
}

/**
 * @param {readonly string[]} files
 * @param {string} outfile in a folder from which node_modules can be found
 * @param {import("./plan.mjs").Cases} omitted
 */
export async function bundleTests(files, outfile, omitted) {
  await build({
    stdin: {
      contents: files.map((file) => `import ${JSON.stringify(pathOf(file))};`).join("\n"),
      resolveDir: root,
    },
    plugins: [sourceLocations, withoutCases(files, omitted), installedPackages],
    outfile,
    bundle: true,
    format: "esm",
    platform: "node",
    sourcemap: true,
    sourcesContent: false,
    logLevel: "silent",
  });
}
