// Builds the package from the server's dist/, which must be current. npm runs this before it packs
// the folder. The bundles keep their paths, by which the server finds the console and its version.
import { copyFileSync, cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { distIsCurrent } from "../scripts/build.mjs";

const here = fileURLToPath(new URL(".", import.meta.url));
const root = join(here, "..");
const outdir = join(here, "dist");

if (!distIsCurrent()) throw new Error("the server's build is out of date: run npm run setup");
rmSync(outdir, { recursive: true, force: true });
for (const bundle of ["testing-bundle", "console-bundle"])
  cpSync(join(root, "dist", bundle), join(outdir, bundle), { recursive: true });
copyFileSync(join(root, "LICENSE"), join(outdir, "LICENSE.txt"));
await build({
  entryPoints: [join(here, "main.ts")],
  outfile: join(outdir, "testing-bundle", "main.js"),
  absWorkingDir: root,
  bundle: true,
  format: "esm",
  platform: "node",
  target: "node20",
  logLevel: "error",
});
