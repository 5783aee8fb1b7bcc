// Bundles `epoxy/testing`. spec/decisions/0027 says why its server, unlike the others, is a bundle.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { licensesOf } from "./bundle-client.mjs";
import { bundleOnDemand } from "./bundle-console.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/**
 * Writes `index.cjs`, which tests import, and `thread.js`, which runs their servers. The former is
 * CommonJS, because Jest cannot load an ES module without configuration.
 *
 * @param {string} outdir a folder of dist/, from which the server finds the console and its version
 * @returns {Promise<void>}
 */
export async function bundleTesting(outdir) {
  /** @type {import("esbuild").BuildOptions} */
  const common = {
    absWorkingDir: root,
    bundle: true,
    platform: "node",
    target: "node20",
    logLevel: "error",
  };
  const [{ metafile }] = await Promise.all([
    build({
      ...common,
      entryPoints: ["server/test-server/thread.ts"],
      outfile: join(outdir, "thread.js"),
      format: "esm",
      // It reads its pages from its own folder, and is loaded only for /docs.
      external: ["@fastify/swagger-ui"],
      plugins: [bundleOnDemand],
      // The package's main file is UMD, whose imports esbuild cannot follow.
      alias: { "jsonc-parser": "jsonc-parser/lib/esm/main.js" },
      banner: {
        js: 'const require = process.getBuiltinModule("node:module").createRequire(import.meta.url);',
      },
      metafile: true,
    }),
    build({
      ...common,
      entryPoints: ["server/test-server/index.ts"],
      outfile: join(outdir, "index.cjs"),
      format: "cjs",
      define: { "import.meta.url": "moduleUrl" },
      banner: {
        js: '"use strict";\nconst moduleUrl = require("node:url").pathToFileURL(__filename).href;',
      },
    }),
  ]);
  writeFileSync(join(outdir, "licenses.txt"), licensesOf(Object.keys(metafile.inputs)));
}
