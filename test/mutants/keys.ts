import { type Mutant, mutant } from "./mutant.ts";

/** spec/KEYS.md: each mutant omits a rule about idempotency keys or previous values. */
export const keys: readonly Mutant[] = [
  mutant(
    "idempotency records expire an hour early",
    "proposals/sync/prune.ts",
    "const closedHour = newestClosedHour();",
    "const closedHour = newestClosedHour() === null ? null : newestClosedHour() + 1;",
    "proposals/hours",
  ),
  mutant(
    "idempotency records of plain keys expire with their own hour",
    "protocol/idempotency.ts",
    "hourOfKey(key) === null ? RECORD_HOURS : 0",
    "hourOfKey(key) === null ? 0 : 0",
    "proposals/tombstones: idempotency keys",
  ),
  mutant(
    "a key that names its hour is timestamped on arrival",
    "proposals/idempotency/timestamps.ts",
    "return hour * BUCKET_MS;",
    "return nowMs;",
    "proposals/hours",
  ),
  mutant(
    "a key may name an hour before the first closed one",
    "proposals/idempotency/timestamps.ts",
    "closed !== null && hour > closed &&",
    "closed !== null &&",
    "proposals/hours: hour is too far in the past",
  ),
  mutant(
    "previous values have no bound",
    "proposals/execution/previous.ts",
    "if (bytes > bytesLeft) return change;",
    "",
    "proposals/large-changes: a proposal of deletes",
  ),
  mutant(
    "previous values do not count towards a transaction",
    "proposals/execution/execute.ts",
    "bytes += previousWeight(change);",
    "",
    "proposals/large-changes: a backlog",
  ),
];
