import { type Mutant, mutant } from "./mutant.ts";

const BACKPRESSURE = "proposals/write/backpressure.ts";

/** PROPOSAL 53b, 53c and 60, LATENCY 68: each mutant lets a write wait for too long. */
export const progress: readonly Mutant[] = [
  mutant(
    "53b: seq is the owner's own clock",
    "proposals/write/propose.ts",
    "parts.medianClock.nowMs()",
    "ctx.clock.wallMs()",
    "proposals/progress.slow: 53b: clock offsets",
  ),
  mutant(
    "53c: no request is held back",
    BACKPRESSURE,
    "named.length === 0",
    "true",
    "proposals/progress.slow: within 8 round trips",
  ),
  mutant(
    "53c: a request waits for later instances too",
    BACKPRESSURE,
    "Math.min(arrivedMs, ",
    "Math.min(",
    "proposals/backpressure: after it arrived",
  ),
  mutant(
    "53c: a whole group is held back",
    "proposals/write/submit.ts",
    "passing.length === 0",
    "true",
    "proposals/unrelated-keys: 53c",
  ),
  mutant(
    "60: a contended key shares each query",
    "proposals/read/batch.ts",
    " || contended.has(key)",
    "",
    "proposals/unrelated-keys: 60",
  ),
  mutant(
    "60: a shared read skips the writes to its own key",
    "proposals/read/batch.ts",
    "writes.get(id)?.includes(own) ?? true",
    "!writes.has(id)",
    "proposals/unrelated-keys: payload is known",
  ),
  mutant(
    "60: a shared read skips a write whose commands are unknown",
    "proposals/read/footprints.ts",
    "if (record === null || record.epoch !== epoch) return null;",
    "if (record === null || record.epoch !== epoch) return [];",
    "proposals/unrelated-keys: payload is unknown",
  ),
  mutant(
    "60: a learner waits for a PreAccept",
    "proposals/read/footprints.ts",
    '"learner") ? 1 :',
    '"learner") ? COMMANDS_ATTEMPTS :',
    "proposals/learner-reads: without waiting for a PreAccept",
  ),
  mutant(
    "68: all footprints of a slow instance are contended",
    "proposals/write/contention.ts",
    "isMarked && mark.contendedUntilMs > nowMs",
    "isMarked",
    "proposals/unrelated-keys: slow delete",
  ),
  mutant(
    "68: an unknown conflict is ignored",
    "proposals/write/contention.ts",
    "slowInstances.push(mark.id)",
    "void 0",
    "proposals/unrelated-keys: only checks the stalled",
  ),
  mutant(
    "68: only the first contended footprint counts",
    "proposals/write/contention.ts",
    "? exact : coarse",
    "? coarse : coarse",
    "proposals/unrelated-keys: another contended",
  ),
  mutant(
    "68: buckets split a batch",
    "proposals/write/contention.ts",
    "isBucketFootprint(footprint)",
    "false",
    "proposals/unrelated-keys: buckets",
  ),
];
