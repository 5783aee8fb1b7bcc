// `npm run demo [-- --exit]`: sets everything up, then runs the tour of cli/commands/demo.ts.
import { runEpoxyAfterSetup } from "./run-after-setup.mjs";

await runEpoxyAfterSetup("demo");
