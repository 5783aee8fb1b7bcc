// `npm run fuzz [-- --count N --requests N --seed N --rate N --report FILE]`: sets everything up, then runs test/fuzz/main.ts.
// With `--cost` it runs test/fuzz/cost/main.ts instead.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup(process.argv.includes("--cost") ? "test/fuzz/cost/main.ts" : "test/fuzz/main.ts");
