// `npm run test:node -- 24 [--slow] [FILES] [PATTERN]`: runs the tests with another Node.js, from
// the npm registry.
import { delimiter, join } from "node:path";
import { handOver } from "./run-after-setup.mjs";
import { messageOf, root } from "./setup/run.mjs";
import { installNode } from "./setup/toolchain.mjs";
import { outputOf } from "./tools.mjs";

const [version = "", ...wanted] = process.argv.slice(2);
if (!/^\d+(\.\d+){0,2}$/.test(version)) {
  console.error("test:node: give a version of Node.js, as in npm run test:node -- 24");
  process.exit(2);
}
let bin;
try {
  bin = installNode(version);
} catch (error) {
  console.error(`test:node: Node.js ${version} could not be installed: ${messageOf(error)}`);
  process.exit(1);
}
console.log(`test:node  ${outputOf(join(bin, "node"), "--version")}`);
const env = { ...process.env, PATH: `${bin}${delimiter}${process.env["PATH"]}` };
handOver([join(bin, "node"), join(root, "scripts", "test.mjs"), ...wanted], env);
