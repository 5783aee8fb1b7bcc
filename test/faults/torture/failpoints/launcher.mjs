// The `epoxy` command of a mixed cluster (../baseline.ts). A process runs the baseline if one of
// its arguments is a marker.
import { fileURLToPath, pathToFileURL } from "node:url";

const { baseline, markers } = JSON.parse(process.env.EPOXY_TEST_BASELINE);
const isBaseline = markers.some((marker) => process.argv.includes(marker));
process.argv[1] = isBaseline
  ? baseline
  : fileURLToPath(new URL("../../../../cli/epoxy.mjs", import.meta.url));
console.log(`starting ${process.argv[1]}`);
await import(pathToFileURL(process.argv[1]).href);
