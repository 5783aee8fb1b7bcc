// `npm start [-- OPTIONS]` and `npm run dev`: sets everything up, then runs `epoxy dev`.
import { runEpoxyAfterSetup } from "./run-after-setup.mjs";

await runEpoxyAfterSetup("dev");
