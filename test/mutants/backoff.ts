/** Mutants of the contention backoff (PROPOSAL 77), and of the heartbeats on a slow store. */
import { type Mutant, mutant } from "./mutant.ts";

const BACKOFF = "proposals/sync/backoff.ts";
const TEST = "faults/slowdown/shared-store: ";

export const BACKOFF_MUTANTS: readonly Mutant[] = [
  mutant(
    "77: a server backs off for a lost one",
    BACKOFF,
    " && heartbeats.isConfirmed(name)",
    "",
    `${TEST}a restarted server`,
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
    "proposals/store/transaction.ts",
    "predatesLimit ? 1",
    "predatesLimit ? 2",
    "faults/slowdown/sample: requests stay within their bounds: store-500 at JP",
  ),
  mutant(
    "77a: servers that catch up confirm each other late",
    "proposals/core/processes.ts",
    "knownBacklog() > 0",
    "knownBacklog() < 0",
    `${TEST}of two servers that restart`,
  ),
  mutant(
    "77c: a backoff outlasts its catch-up",
    BACKOFF,
    "knownBacklog() > 0",
    "knownBacklog() < 0",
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
