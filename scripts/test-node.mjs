// `npm run test:node -- 24 [--slow] [FILES] [PATTERN]`: runs the tests with another Node.js, whose binary is in the npm package `node`.
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { handOver } from "./run-after-setup.mjs";
import { root } from "./setup/run.mjs";
import { cacheFolder, outputOf } from "./tools.mjs";

const [version = "", ...wanted] = process.argv.slice(2);
if (!/^\d+(\.\d+){0,2}$/.test(version)) {
  console.error("test:node: give a version of Node.js, as in npm run test:node -- 24");
  process.exit(2);
}
const folder = join(cacheFolder(), "node", version);
mkdirSync(folder, { recursive: true });
// The install script of this package chooses the binary for the platform, so scripts must be allowed.
const install = ["install", "--prefix", folder, "--no-save", "--no-audit", "--no-fund", "--ignore-scripts=false", `node@${version}`];
const installed = spawnSync("npm", install, { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
if (installed.status !== 0) {
  console.error(`test:node: npm could not install Node.js ${version}: see above`);
  process.exit(1);
}
const bin = join(folder, "node_modules", "node", "bin");
console.log(`test:node  ${outputOf(join(bin, "node"), "--version")}`);
const env = { ...process.env, PATH: `${bin}${delimiter}${process.env["PATH"]}` };
handOver([join(bin, "node"), join(root, "scripts", "test.mjs"), ...wanted], env);
