// `npm run stack [-- --seeds N --from S --processes --memory --trace]`: sets everything up, then runs test/stack/main.ts.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("stack", { node: ["--max-semi-space-size=64", "--import", "tsx"], program: "test/stack/main.ts" });
