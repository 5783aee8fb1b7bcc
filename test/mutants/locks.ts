/** Bugs in the queue that the servers keep, and in the hand-over (spec/LEASES.md 23a to 24a). */
import { type Mutant, mutant } from "./mutant.ts";

const HAND_OVER = "server/locks/hand-over.ts";
const ACQUIRE = "server/locks/acquire.ts";
const by = (pattern: string) => `client/lock-route: ${pattern}`;

export const locks: readonly Mutant[] = [
  mutant(
    "a hand-over does not check the holder's version",
    HAND_OVER,
    "hasVersion(name, lock.version), ",
    "",
    by("does not overwrite a holder"),
  ),
  mutant(
    "a hand-over does not check the waiter's entry",
    HAND_OVER,
    ", hasVersion(entry.key, entry.version)",
    "",
    by("entry was deleted"),
  ),
  mutant(
    "a hand-over needs no proof",
    HAND_OVER,
    "|| !isProven(deps, name, entry)",
    "",
    by("never goes to a token"),
  ),
  mutant(
    "a proof does not cover the lease",
    HAND_OVER,
    "proofsFor(deps: Deps, name: Key, lease: LeaseId, value: Uint8Array): string[] {",
    'proofsFor(deps: Deps, name: Key, _: LeaseId, value: Uint8Array): string[] { const lease = "";',
    by("never goes to a token"),
  ),
  mutant(
    "a proof does not cover the value",
    HAND_OVER,
    ".update(value)",
    "",
    by("never goes to a token"),
  ),
  mutant(
    "a proof needs no secret",
    HAND_OVER,
    "&& !deps.tokens.now().some(isConfined)",
    "",
    by("without a peer secret"),
  ),
  mutant(
    "a hand-over passes an entry without a ticket",
    HAND_OVER,
    "&& others.every(({ ticket }) => ticket !== undefined)",
    "",
    by("lacks its ticket"),
  ),
  mutant(
    "a release never frees the key for plain waiters",
    HAND_OVER,
    "|| lock.version % FREE_EVERY === 0",
    "",
    by("every sixteenth"),
  ),
  mutant(
    "a refused hand-over prevents the release",
    "proposals/leases/leases.ts",
    "if (before === null || !isFull) throw error;",
    "throw error;",
    by("a full store"),
  ),
  mutant(
    "an election is handed over",
    "epoxy-client/src/locks/acquire-shared.ts",
    'mode.limit === 1 && kind === "lock"',
    "mode.limit === 1",
    by("never makes a candidate"),
  ),
  mutant(
    "the route serves a waiter that is not the head",
    ACQUIRE,
    "|| queue.waiting.some(isAhead)",
    "",
    by("overtake a waiter"),
  ),
  mutant(
    "the route skips a queue that has waiters",
    ACQUIRE,
    "&& queue.waiting.length === 0",
    "",
    by("overtake a waiter"),
  ),
  mutant(
    "the route acquires a broken lock again",
    ACQUIRE,
    "if (entries.some((entry) => entry.record.served === true)) placeLost();",
    "",
    by("broken lock again"),
  ),
  mutant(
    "an entry without a ticket blocks the queue while its lease lives",
    ACQUIRE,
    "if (lock.lease === lease) return lock;",
    "if (lock.lease === lease || call.isLate()) return lock;",
    by("stays without a ticket"),
  ),
  mutant(
    "the route gives a token to a lease from before a restore",
    "server/routes/locks.ts",
    "if (!replica.report().clusterId?.startsWith(lease.slice(0, CLUSTER_DIGITS))) placeLost();",
    "",
    by("before a restore"),
  ),
];
