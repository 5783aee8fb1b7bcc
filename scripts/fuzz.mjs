// `npm run fuzz [-- --count N --requests N --seed N --rate N --report FILE]`: sets everything up, then runs test/faults/fuzz/main.ts.
// With `--cost` it runs test/faults/fuzz/cost/main.ts instead.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup(process.argv.includes("--cost") ? "test/faults/fuzz/cost/main.ts" : "test/faults/fuzz/main.ts");
