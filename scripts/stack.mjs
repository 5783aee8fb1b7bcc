// `npm run stack [-- --seeds N --from S --processes --stores A,B,C --memory --trace]`: sets everything up, then runs test/faults/stack/main.ts.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("test/faults/stack/main.ts", ["--max-semi-space-size=64"]);
