// Bundles the web console. The build calls this; `node scripts/bundle-console.mjs` updates only the
// console in dist/.
import { copyFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { useFetch } from "./bundle-client.mjs";
import { isMainModule } from "./options.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** @type {import("esbuild").Plugin} */
const useBundledJsonc = {
  name: "use bundled jsonc",
  setup({ onResolve }) {
    onResolve({ filter: /^\.\/jsonc\.ts$/ }, () => ({
      path: join(root, "lib", "input", "jsonc-browser.ts"),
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
    plugins: [useBundledJsonc, useFetch],
    metafile: true,
    logLevel: "error",
  });
  for (const file of ["index.html", "icon.svg"])
    copyFileSync(join(root, "console", file), join(outdir, file));
  writeFileSync(join(outdir, "licenses.txt"), licensesOf(Object.keys(metafile.inputs)));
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
    const file = readdirSync(join(root, folder)).find((name) => /^licen[cs]e/i.test(name));
    const read = (/** @type {string} */ name) => readFileSync(join(root, folder, name), "utf8");
    // A package without the text names its licence in its manifest.
    const text = file === undefined ? JSON.parse(read("package.json")).license : read(file);
    if (typeof text !== "string")
      throw new Error(`${folder} names no licence, so a bundle cannot include it`);
    return `${folder.split("node_modules/").at(-1)}\n\n${text.trim()}\n`;
  });
  return texts.join("\n----\n\n");
}

if (isMainModule(import.meta.url)) await bundleConsole(join(root, "dist", "console-bundle"));
