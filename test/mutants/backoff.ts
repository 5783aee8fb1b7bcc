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
    "a slow store delays heartbeats",
    "proposals/sync/syncer.ts",
    "> dueMs &&",
    "< 0 &&",
    `${TEST}an idle server`,
  ),
];
