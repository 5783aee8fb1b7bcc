import { type Mutant, mutant } from "./mutant.ts";

const SEARCH = "admin/bulk/undelete.ts";
const PURGED = "client/purged-keys";

/** spec/KEYS.md, "Deleted values": each mutant omits a safeguard of undelete. */
export const undelete: readonly Mutant[] = [
  mutant(
    "an undelete expects only that the key is absent",
    "admin/bulk/undelete.ts",
    "expectVersion: version,",
    "expectOneOf: [null],",
    "client/undelete: replaces no newer write",
  ),
  mutant(
    "a delete does not record the key's lease",
    "proposals/execution/deleted.ts",
    "isKept ? value : null, lease }",
    "isKept ? value : null, lease: null }",
    "client/undelete: had a lease or a lock",
  ),
  mutant(
    "deleted values have no budget",
    "proposals/execution/deleted.ts",
    " && value.length <= bytesLeft",
    "",
    "client/undelete: share the budget",
  ),
  mutant(
    "a search returns deletions that later writes have superseded",
    "server/changes/deletions.ts",
    "states[i]?.version === deletion.version && states[i].value === null",
    "deletion.version > 0",
    "client/undelete: the route lists",
  ),
  mutant(
    "the route lists purged keys without being asked",
    "server/routes/deletions.ts",
    'booleanOf(query.purged, "query.purged") &&',
    "",
    `${PURGED}: only on request`,
  ),
  mutant(
    "a large value counts as a purged key",
    "server/changes/deletions.ts",
    "state === null && purged.add(key)",
    "purged.add(key)",
    `${PURGED}: restores or reports`,
  ),
  mutant(
    "a search for purged keys does not wait for a lagging stream",
    "server/routes/deletions.ts",
    'withPurged && read === "linearizable"',
    "false",
    `${PURGED}: lagging learner`,
  ),
  mutant(
    "an undelete takes every deletion of a purged key",
    SEARCH,
    'if (occurrence === "repeated") return [];',
    "",
    `${PURGED}: between two pages`,
  ),
  mutant(
    "an undelete restores purged keys whose names it could not keep",
    SEARCH,
    'version === 0 && occurrence === "unknown"',
    "false",
    `${PURGED}: fill their memory`,
  ),
  mutant(
    "the restore of a purged key never expires",
    SEARCH,
    "{ signal, idempotencyKey }",
    "{ signal }",
    `${PURGED}: after the search`,
  ),
  mutant(
    "a local search may restore a purged key",
    SEARCH,
    'cursor === "" && read === "linearizable"',
    'cursor === ""',
    `${PURGED}: lagging learner`,
  ),
  mutant(
    "a listed key is restored although it was deleted again",
    SEARCH,
    'last.atMs !== deleted.atMs || !areSame(last.value ?? "", deleted.value ?? "")',
    "false",
    `${PURGED}: an old list`,
  ),
  mutant(
    "a resumed spool restores purged keys",
    "admin/bulk/undelete-all.ts",
    "selected, signal, null)",
    "selected, signal, report.beganMs)",
    `${PURGED}: resumed spool`,
  ),
  mutant(
    "an observer trusts an event after version 0",
    "epoxy-client/src/locks/follow-key.ts",
    "|| last?.version === 0",
    "",
    `${PURGED}: former leader`,
  ),
];
