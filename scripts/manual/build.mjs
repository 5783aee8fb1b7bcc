// Builds the manual's site with VitePress, in a scratch folder, so that no page has to move.
import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { installPinned } from "../pinned-tools.mjs";
import { withScratchFolder } from "../setup/cache.mjs";
import { root, run } from "../setup/run.mjs";
import { siteSources } from "./pages.mjs";

const here = join(root, "scripts", "manual");

export function installSiteTools() {
  return installPinned("manual", join(here, "tools"));
}

/**
 * @param {import("../setup/run.mjs").Job} job
 * @param {string} site the folder that the site replaces
 */
export async function buildSite(job, site) {
  const modules = join(installSiteTools(), "node_modules");
  const config = JSON.stringify(join(here, "config.mjs"));
  const files = {
    ...Object.fromEntries(siteSources()),
    ".vitepress/config.mjs": `export { config as default } from ${config};`,
    ".vitepress/theme/index.js":
      'export { default } from "vitepress/theme-without-fonts"; import "./style.css";',
  };
  await withScratchFolder(async (scratch) => {
    for (const [path, contents] of Object.entries(files)) {
      mkdirSync(dirname(join(scratch, path)), { recursive: true });
      writeFileSync(join(scratch, path), contents);
    }
    cpSync(join(here, "style.css"), join(scratch, ".vitepress", "theme", "style.css"));
    symlinkSync(modules, join(scratch, "node_modules"));
    const vitepress = join(modules, "vitepress", "bin", "vitepress.js");
    await run(job, [process.execPath, vitepress, "build", scratch]);
    rmSync(site, { recursive: true, force: true });
    cpSync(join(scratch, ".vitepress", "dist"), site, { recursive: true });
  });
}
