// Bundles the web console. The build calls this; `node scripts/bundle-console.mjs` updates only the
// console in dist/.
import { copyFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { licensesOf, useFetch } from "./bundle-client.mjs";
import { isMainModule } from "./options.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** @type {import("esbuild").Plugin} */
export const bundleOnDemand = {
  name: "bundle the libraries that are loaded on demand",
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/on-demand\.ts$/ }, () => ({
      path: join(root, "lib", "input", "on-demand-bundled.ts"),
    }));
  },
};

/**
 * Writes the page, `console.js`, `console.css`, and a chunk for each part that is loaded on demand.
 *
 * @param {string} outdir
 * @returns {Promise<void>}
 */
export async function bundleConsole(outdir) {
  rmSync(outdir, { recursive: true, force: true });
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints: { console: "console/main.tsx" },
    outdir,
    bundle: true,
    splitting: true,
    minify: true,
    format: "esm",
    platform: "browser",
    target: "es2022",
    plugins: [bundleOnDemand, useFetch],
    metafile: true,
    logLevel: "error",
  });
  for (const file of ["index.html", "icon.svg"])
    copyFileSync(join(root, "console", file), join(outdir, file));
  writeFileSync(join(outdir, "licenses.txt"), licensesOf(Object.keys(metafile.inputs)));
}

if (isMainModule(import.meta.url)) await bundleConsole(join(root, "dist", "console-bundle"));
