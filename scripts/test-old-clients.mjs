// `npm run test:old-clients`: sets everything up, then runs the clients of earlier releases against
// this build.
import { runAfterSetup } from "./run-after-setup.mjs";

await runAfterSetup("test/deploy/install/old-clients.ts");
