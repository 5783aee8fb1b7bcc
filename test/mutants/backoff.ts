/** Mutants of the contention backoff (LATENCY 77), and of the heartbeats on a slow store. */
import { type Mutant, mutant } from "./mutant.ts";

const BACKOFF = "proposals/sync/backoff.ts";
const STARVATION = "proposals/sync/starvation.ts";
const BUSY_TEST = "faults/slowdown/two-servers: ";
const TEST = "faults/slowdown/shared-store: ";

export const BACKOFF_MUTANTS: readonly Mutant[] = [
  mutant(
    "77: a server backs off for a lost one",
    BACKOFF,
    "heartbeats.isConfirmed(name, aliveWithinMs)",
    "true",
    `${TEST}a restarted server`,
  ),
  mutant(
    "77a: busy servers keep thrashing",
    STARVATION,
    "contendedMs > 2 * limits.starvedAfterMs",
    "false",
    `${BUSY_TEST}two busy servers`,
  ),
  mutant(
    "77a: a busy server backs off without a conflict",
    STARVATION,
    "contendedMs > 2 * limits.starvedAfterMs",
    "true",
    `${BUSY_TEST}a busy server without conflicts`,
  ),
  mutant(
    "77a: a burst of conflicts counts as sustained contention",
    STARVATION,
    "contendedMs > 2 * limits.starvedAfterMs",
    "contendedMs > limits.starvedAfterMs",
    `${BUSY_TEST}contention is sustained`,
  ),
  mutant(
    "77c: a needed vote stays refused",
    BACKOFF,
    "> limits.backoffRefusalsMax",
    "< 0",
    `${TEST}a server ends its backoff for a peer`,
  ),
  mutant(
    "77: transactions in progress are retried during a backoff",
    "store/transaction.ts",
    "predatesLimit ? 1",
    "predatesLimit ? 2",
    "proposals/store-cache: a limit on attempts",
  ),
  mutant(
    "77d: servers that catch up confirm each other late",
    BACKOFF,
    ".beat(limits.syncEveryMs)",
    ".beat()",
    `${TEST}of two servers that restart`,
  ),
  mutant(
    "77d: a server waits for a dead one to catch up",
    BACKOFF,
    "!mayBackOff(limits.backoffIdleMs)",
    "false",
    `${TEST}a server takes over a long catch-up`,
  ),
  mutant(
    "77d: a server keeps yielding to one that reaches no peer",
    BACKOFF,
    ">= cooldownUntilMs",
    "> -Infinity",
    `${TEST}a server takes over a catch-up from a live one`,
  ),
  mutant(
    "77d: a backoff outlasts its catch-up",
    BACKOFF,
    "isCaughtUp || ",
    "",
    `${TEST}of two servers that restart`,
  ),
  mutant(
    "a slow store delays heartbeats",
    "proposals/sync/syncer.ts",
    "> dueMs &&",
    "< 0 &&",
    `${TEST}an idle server`,
  ),
];
