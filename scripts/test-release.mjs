// `npm run test:release`: sets everything up, then runs the steps of test/release.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("test/release/main.ts");
