// Loaded by `node --import` before each process of a campaign. Once the file $EPOXY_TEST_FAILPOINTS/no-bootstrap exists, servers start
// without `--bootstrap`, so that only `epoxy init` forms a cluster.
import { join } from "node:path";
import { textOf } from "./text-of.mjs";

const flagAt = process.argv.indexOf("--bootstrap");
if (flagAt >= 0 && textOf(join(process.env.EPOXY_TEST_FAILPOINTS, "no-bootstrap")) !== "") process.argv.splice(flagAt, 1);
