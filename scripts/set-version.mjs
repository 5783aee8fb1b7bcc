// `npm run set-version -- VERSION`: sets the version of all packages, the lock file, the chart and
// the pages that name it.
import { places, writeVersion } from "./release/version.mjs";
import { messageOf, root } from "./setup/run.mjs";

const version = process.argv.slice(2).join(" ");
try {
  writeVersion(root, version);
  console.log(`set-version  ${version} is in ${Object.keys(places).join(", ")}`);
} catch (error) {
  console.error(`set-version: ${messageOf(error)}`);
  process.exitCode = 1;
}
