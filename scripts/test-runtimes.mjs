// `npm run test:runtimes`: sets everything up, then runs the packed client in other runtimes and
// tools.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("test/runtimes/main.ts");
