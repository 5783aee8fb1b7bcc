import { type Mutant, mutant } from "./mutant.ts";

const LIST = "server/changes/snapshot-list.ts";
const READERS = "sim/stack-readers.slow: whole transactions";
const MOVES = "sim/stack-readers.slow: moves between the pages";
const BACKUPS = "sim/stack-readers.slow: one key at a time";
const ORDER = "sim/stack-readers.slow: follow each other";
const WRITERS = "sim/stack-readers.slow: imports prune";
const DEFAULTS = "sim/stack-readers.slow: default lists";
const LOCKS = "sim/stack-readers.slow: a busy lock";
const SEMAPHORES = "sim/stack-readers.slow: a semaphore keeps";
const REGISTRATIONS = "sim/stack-readers.slow: registrations outlast";

/** Each mutant shows that one check of test/faults/stack can fail. */
export const stack: readonly Mutant[] = [
  mutant(
    "campaign: a snapshot is not rolled forward",
    LIST,
    "id.startsWith(prefix) && isScanned(id, cursor)",
    "false",
    READERS,
  ),
  mutant(
    "campaign: a snapshot keeps a moved key",
    "epoxy-client/src/watch/snapshot.ts",
    "merged.delete(name)",
    "continue",
    MOVES,
  ),
  mutant(
    "campaign: a default list is local",
    "epoxy-client/src/kv/lists.ts",
    'given.read ?? "linearizable"',
    'given.read ?? (countOnly ? "linearizable" : "local")',
    DEFAULTS,
  ),
  mutant(
    "a default count is local",
    "epoxy-client/src/kv/lists.ts",
    'given.read ?? "linearizable"',
    'given.read ?? (countOnly ? "local" : "linearizable")',
    "client/list-defaults: fails over from a datacenter",
  ),
  mutant(
    "campaign: a default snapshot is local",
    "epoxy-client/src/watch/snapshot.ts",
    'given.read ?? "linearizable"',
    'given.read ?? "local"',
    DEFAULTS,
  ),
  mutant(
    "a snapshot has no barrier",
    LIST,
    'input.read === "linearizable"',
    "false",
    "client/snapshot: a linearizable snapshot",
  ),
  mutant(
    "campaign: a snapshot's position is early",
    LIST,
    "writePosition(cursor.position)",
    "writePosition(cursor.position - 1)",
    READERS,
  ),
  mutant(
    "campaign: a watch stays at a partitioned datacenter",
    "epoxy-client/src/watch/watch.ts",
    "transport.endpoints.isCutOff(url)",
    "Promise.resolve(false)",
    "sim/stack-readers.slow: each datacenter in turn",
  ),
  mutant(
    "campaign: a cache reports each event",
    "epoxy-client/src/watch/cache.ts",
    "applied.push([now, known])",
    "notify(now, known)",
    READERS,
  ),
  mutant(
    "campaign: a backup is not rolled forward",
    "proposals/backup/take.ts",
    "position !== newest;",
    "false;",
    BACKUPS,
  ),
  mutant(
    "campaign: writes have no predecessors",
    "proposals/write/submit.ts",
    "{ id, payload, predecessors }",
    "{ id, payload }",
    ORDER,
  ),
  mutant(
    "campaign: an import does not prune",
    "cli/import/apply.ts",
    'action === "delete"',
    "false",
    WRITERS,
  ),
  mutant(
    "campaign: a history begins with its oldest version",
    "epoxy-client/src/history/history.ts",
    ".slice(0, limit)",
    ".toReversed()",
    WRITERS,
  ),
  mutant(
    "campaign: a rollback writes nothing",
    "epoxy-client/src/history/rollback.ts",
    "isSame ? current",
    "true ? current",
    WRITERS,
  ),
  mutant(
    "campaign: multiplexed writes are not audited",
    "server/http/audit.ts",
    "beginEntry(audit, client, inner, innerOperation)",
    "undefined",
    WRITERS,
  ),
  mutant(
    "campaign: an audit line has the request body",
    "server/http/audit.ts",
    "...client,",
    "...client, body: request.body,",
    WRITERS,
  ),
  mutant(
    "campaign: a hand-over is not audited",
    "server/routes/leases.ts",
    "released = describeCommands([txn], [result]);",
    "[]",
    WRITERS,
  ),
  mutant(
    "campaign: a lock is handed to the latest waiter",
    "server/locks/release.ts",
    "const [head] = queue.line().waiters;",
    "const head = queue.line().waiters.at(-1);",
    LOCKS,
  ),
  mutant(
    "campaign: the route's elections are handed over",
    "server/locks/steps.ts",
    "wanted.handOver && wanted.ordered",
    "wanted.ordered",
    LOCKS,
  ),
  mutant(
    "campaign: a semaphore has one slot too many",
    "server/locks/steps.ts",
    "keys.slotKeys(name, limit).filter(",
    "keys.slotKeys(name, limit + 1).filter(",
    SEMAPHORES,
  ),
  mutant(
    "campaign: the token of a semaphore is the version of its slot",
    "epoxy-client/src/locks/holdings.ts",
    "token: tokenBase + held.version,",
    "token: tokenBase + (held.slot ?? held).version,",
    SEMAPHORES,
  ),
  mutant(
    "campaign: the check of a slot names the semaphore",
    "epoxy-client/src/locks/holdings.ts",
    "const { key, version } = held.slot ?? held;",
    "const { key, version } = held;",
    SEMAPHORES,
  ),
  mutant(
    "campaign: a registration does not replace its lease",
    "epoxy-client/src/kv/registrations.ts",
    "state.lease = await grant(needs, state.ttlMs, options);",
    "return;",
    REGISTRATIONS,
  ),
];
