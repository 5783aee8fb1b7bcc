/** Bugs in the queue of locks, and in the hand-over (spec/LEASES.md steps 18 to 24a). */
import { type Mutant, mutant } from "./mutant.ts";

const KEYS = "server/locks/keys.ts";
const QUEUE = "server/locks/queue.ts";
const STEPS = "server/locks/steps.ts";
const CALL = "server/routes/lock-call.ts";
const RELEASE = "server/locks/release.ts";
const ROUTES = "server/routes/locks.ts";
const lock = (name: string, file: string, from: string, to: string, test: string) =>
  mutant(`locks: ${name}`, file, from, to, `server/locks: ${test}`);

export const locks: readonly Mutant[] = [
  lock(
    "a lock is taken without a check of its key",
    KEYS,
    "return txn([from], ",
    "return txn([], ",
    "by .* does not rest on the view",
  ),
  lock(
    "a slot is taken without a check of the marker",
    KEYS,
    "[isOneOf(name, null, value), isOneOf(slot, null)]",
    "[isOneOf(slot, null)]",
    "by .* does not rest on the view",
  ),
  lock(
    "a slot is taken although it is held",
    KEYS,
    "[isOneOf(name, null, value), isOneOf(slot, null)]",
    "[isOneOf(name, null, value)]",
    "from a full semaphore",
  ),
  lock("a marker is cleared while a slot is held", KEYS, ", ...free]", "]", "loses its marker"),
  lock(
    "a marker is cleared for a token that may not write it",
    RELEASE,
    '&& hasPermission(permissions, "write", keys.nameOf(key))',
    "",
    "keeps its marker",
  ),
  lock(
    "a retry takes its token from the recorded results",
    CALL,
    "if (lease === drawn) return",
    "if (true) return",
    "takes no token",
  ),
  lock(
    "a slot's value is not checked",
    ROUTES,
    "if (limit > 1) json.presentValueFromJson(",
    "if (false) json.presentValueFromJson(",
    "that is wrong is refused",
  ),
  lock(
    "a forged entry is believed",
    KEYS,
    'typeof untilMs !== "number" ||',
    "",
    "that is no entry",
  ),
  lock(
    "a lease from before a restore gets a token",
    ROUTES,
    "throw leaseEndedError();",
    ";",
    "before a restore",
  ),
  lock(
    "a refusal follows a write",
    ROUTES,
    "|| !call.state.hasProposed) throw error;",
    "|| true) throw error;",
    "never followed by a refusal",
  ),
  lock(
    "a call takes a free lock past a waiter",
    STEPS,
    "limit === 1 || each.limit !== limit",
    "each.limit !== limit",
    "keeps a free lock",
  ),
  lock(
    "a call takes a slot past a waiter for the lock",
    STEPS,
    "limit === 1 || each.limit !== limit",
    "limit === 1",
    "gives no free slot",
  ),
  lock(
    "a call skips the queue without checking its tail",
    STEPS,
    "keys.NAME_BYTES_MAX ? [] : [tailAt(0)]",
    "keys.NAME_BYTES_MAX ? [] : []",
    "is not skipped",
  ),
  lock(
    "an ordered ticket rests on the clock",
    STEPS,
    "wanted.ordered && !hasTried",
    "false",
    "puts an ordered call behind",
  ),
  lock(
    "an ordered waiter is passed",
    QUEUE,
    "keptBy ? waiters.indexOf(keptBy) : late",
    "late",
    "never passes an ordered",
  ),
  lock(
    "the wait for an ordered waiter counts against the next",
    QUEUE,
    "if (turn && keptBy) turn.keptBy = keptBy;",
    "",
    "starts the next turn",
  ),
  lock(
    "a dead waiter keeps a slot of a busy semaphore",
    QUEUE,
    "&& turn.head !== head.lease",
    "",
    "passes a dead waiter",
  ),
  lock(
    "a caller that has given up keeps its turn",
    QUEUE,
    "untilMs >= wallMs &&",
    "",
    "has given up",
  ),
  lock("a view outlives a purge", QUEUE, "mustRead ||= mayBePurged;", "", "has been purged"),
  lock(
    "one entry admits any number of requests",
    CALL,
    "&& !queue.isWaiting(lease)",
    "",
    "if its lease has another one",
  ),
  lock(
    "a hand-over does not check the holder's version",
    KEYS,
    "return txn([from], ",
    'return txn(from.expect.kind === "version" ? [] : [from], ',
    "does not overwrite a holder",
  ),
  lock(
    "a hand-over does not check the waiter's entry",
    RELEASE,
    "owner }, [head],",
    "owner }, [],",
    "entry was deleted",
  ),
  lock(
    "a hand-over goes to a caller that is leaving",
    RELEASE,
    "+ MARGIN_MS",
    "",
    "does not go to a waiter that",
  ),
  lock(
    "a proof does not cover the lease",
    RELEASE,
    "owner: Uint8Array): string[] {",
    'owner: Uint8Array): string[] { lease = "";',
    "never goes to a token",
  ),
  lock("a proof does not cover the value", RELEASE, ".update(owner)", "", "never goes to a token"),
  lock(
    "a proof needs no secret",
    RELEASE,
    "&& !deps.tokens.now().some(isConfined)",
    "",
    "without a peer secret",
  ),
  lock(
    "a refused hand-over prevents the release",
    "proposals/leases/leases.ts",
    "if (before === null || !isFull) throw error;",
    "throw error;",
    "a full store",
  ),
  mutant(
    "locks: an election is handed over",
    "epoxy-client/src/locks/acquire.ts",
    'ordered && kind === "lock"',
    "ordered",
    "server/locks: never makes a candidate",
  ),
  mutant(
    "locks: the check of a slot compares the version of the name",
    "epoxy-client/src/locks/holdings.ts",
    "= held.slot ?? held;",
    "= held;",
    "client/lock-check: other holders come and go",
  ),
  mutant(
    "locks: the check compares the token",
    "epoxy-client/src/locks/holdings.ts",
    "expectVersion: version }",
    "expectVersion: tokenBase + version }",
    "client/lock-check: after a restore",
  ),
  mutant(
    "locks: an old server ends a call that has another endpoint",
    "epoxy-client/src/transport/transport.ts",
    " || error.code === tooOldCode",
    "",
    "client/locks: is passed over",
  ),
];
