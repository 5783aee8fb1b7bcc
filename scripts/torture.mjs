// `npm run torture [-- --suite NAME --case NAME --seed TEXT --seconds N --datacenters N --runs N --out DIR]`: sets everything up,
// then runs test/faults/torture/main.ts.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("test/faults/torture/main.ts");
