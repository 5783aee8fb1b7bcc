import { type Mutant, mutant } from "./mutant.ts";

const BACKPRESSURE = "proposals/write/backpressure.ts";

/** spec/PROPOSAL.md steps 53b and 53c: each mutant lets a write wait for too long. */
export const progress: readonly Mutant[] = [
  mutant(
    "53b: seq is the owner's own clock",
    "proposals/write/propose.ts",
    "parts.medianClock.nowMs()",
    "ctx.clock.wallMs()",
    "proposals/progress.slow: 53b: clock offsets",
  ),
  mutant("53c: no request is held back", BACKPRESSURE, "named.length === 0", "true", "proposals/progress.slow: within 8 round trips"),
  mutant(
    "53c: a request waits for later instances too",
    BACKPRESSURE,
    "Math.min(arrivedMs, ",
    "Math.min(",
    "proposals/backpressure: after it arrived",
  ),
];
