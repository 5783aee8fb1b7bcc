import { type Mutant, mutant } from "./mutant.ts";

const LIMIT = "server/http/write-limit.ts";
const USAGE = "server/http/usage.ts";

/** spec/AUTHENTICATION.md, "Write limits": each mutant omits one of its rules. */
export const writeLimit: readonly Mutant[] = [
  mutant(
    "the limit ignores results",
    LIMIT,
    "ownBytes + resultBytes +",
    "ownBytes +",
    "server/usage: results are reserved",
  ),
  mutant(
    "the limit ignores results with the request's own values",
    LIMIT,
    "Math.max(size, written.get(key) ?? 0)",
    "size",
    "server/usage: results are reserved",
  ),
  mutant(
    "a refused write leaves a debt",
    LIMIT,
    "    if (missing() > 0)\n      throw",
    "    if (missing() > 0 && (spend(cost), true))\n      throw",
    "server/usage: results are reserved",
  ),
  mutant(
    "the bucket is smaller than the largest request",
    LIMIT,
    "BURST_BYTES = 8 *",
    "BURST_BYTES = 7 *",
    "server/usage: the largest request fits",
  ),
  mutant(
    "an estimate is never refunded",
    USAGE,
    "settle?.(bytes);",
    "",
    "server/usage: the largest request fits",
  ),
  mutant(
    "a write that was not proposed is charged",
    USAGE,
    'isProposed ? "unknown" : 0',
    '"unknown"',
    "server/usage: the largest request fits",
  ),
  mutant(
    "the limit refuses deletes",
    LIMIT,
    "const isDelete = onlyDeletes(commands);",
    "const isDelete = false;",
    "server/usage: renews, releases and deletes",
  ),
  mutant(
    "a delete that returns a large value is free",
    LIMIT,
    "if (isDelete && resultBytes <= FREE_BYTES)",
    "if (isDelete)",
    "server/usage: every way to write is refused",
  ),
  mutant(
    "the limit refuses the retry of an applied write",
    LIMIT,
    "isRetry || ",
    "",
    "server/usage: a server that lags",
  ),
  mutant(
    "the limit refuses by stale state",
    LIMIT,
    "await replica.awaitAllWrites(timeoutMs / 2);",
    ";",
    "server/usage: a server that lags",
  ),
  mutant(
    "the limit refuses a waiter that has its place",
    "server/routes/lock-call.ts",
    "{ ...input, isFree }",
    "input",
    "server/usage: a waiter that has its place",
  ),
  mutant(
    "the limit is not applied to the lock route",
    "server/routes/lock-call.ts",
    "(queue.entryOf(lease) ?? queue.slotOf(lease)) !== undefined",
    "true",
    "server/usage: every way to write is refused",
  ),
  mutant(
    "the limit does not count the grant of a lock",
    "server/routes/lock-call.ts",
    "[...identity, ...step.commands]",
    "step.commands",
    "server/usage: refused a lease by a single attempt",
  ),
  mutant(
    "the limit refuses the retry of a lock",
    LIMIT,
    "fingerprintOf(identity)",
    "fingerprintOf(commands)",
    "server/usage: retries a lock",
  ),
  mutant(
    "the limit's refusal looks like load shedding",
    LIMIT,
    'reason: "writeLimit", ',
    "",
    "server/usage: results are reserved",
  ),
];
