import { type Mutant, mutant } from "./mutant.ts";

const SCAN = "proposals/sync/expire-changes.ts";
const COMMITTER = "store/group-commit.ts";

/** spec/KEYS.md, "The maximum age": each mutant trims too much, or leaves a value readable. */
export const maximumAge: readonly Mutant[] = [
  mutant(
    "changes expire by the replica's own clock",
    SCAN,
    "((closedHour() ?? 0) - hour) * BUCKET_MS >= ageMs && ",
    "",
    "server/maximum-age: one wrong clock",
  ),
  mutant(
    "changes expire by the closed hours alone",
    SCAN,
    " && !isYoung(atMs);",
    ";",
    "server/maximum-age: closed late",
  ),
  mutant(
    "a change may expire as soon as it is appended",
    SCAN,
    "await advance(scan);",
    "scan.end = parsePosition(await reads.lastChange()); await advance(scan);",
    "server/maximum-age: catches up",
  ),
  mutant(
    "a time in the future holds back the trim",
    SCAN,
    " && atMs <= clock.wallMs()",
    "",
    "server/maximum-age: hold back",
  ),
  mutant(
    "the scan for expired changes outlives its session",
    SCAN,
    " || scan.session !== session",
    "",
    "server/maximum-age: rolled back",
  ),
  mutant(
    "a trim by age outlives its session",
    COMMITTER,
    " && expired.session === backend.session()",
    "",
    "proposals/store-memory",
  ),
  mutant(
    "the cache of watches serves expired changes",
    "server/routes/watch/recent-changes.ts",
    "closedHourOf(change) !== null",
    "closedHourOf(change) === -1",
    "server/maximum-age: an idle cluster",
  ),
];
