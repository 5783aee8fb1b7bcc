/** Mutants of the work that a standby or a worker leaves to a server (LATENCY 70d, 78 to 78b). */
import { type Mutant, mutant } from "./mutant.ts";

const STANDBY = "proposals/sync/standby.ts";
const PRUNE = "proposals/sync/prune.ts";
const TEST = "proposals/standby: ";

export const standby: readonly Mutant[] = [
  mutant(
    "78: a server that proposes is a standby",
    "proposals/parts.ts",
    "standby.recordProposal();",
    "",
    `${TEST}gets writes`,
  ),
  mutant(
    "78: a server that votes is a standby",
    STANDBY,
    "CONTENDED.has(kind)",
    "false",
    `${TEST}gets votes`,
  ),
  mutant(
    "78: the only server is a standby",
    STANDBY,
    "!isRecent(tookOverMs) && hasOtherServer()",
    "!isRecent(tookOverMs)",
    `${TEST}the only server`,
  ),
  mutant(
    "78a: a standby writes the progress",
    STANDBY,
    "if (!isStandby()) return false;",
    "return false;",
    `${TEST}gets votes`,
  ),
  mutant(
    "78a: a standby never takes over the progress",
    STANDBY,
    "nowMs - progress.sinceMs < limits.suspectMs",
    "true",
    `${TEST}only fetches`,
  ),
  mutant(
    "78b: a standby prunes",
    STANDBY,
    "(await isPruned(ctx, pruning.due))",
    "false",
    `${TEST}gets votes`,
  ),
  mutant(
    "78b: a standby never checks that the log is pruned",
    STANDBY,
    "(await isPruned(ctx, pruning.due))",
    "true",
    `${TEST}prunes nothing`,
  ),
  mutant(
    "78b: the standbys of an idle cluster wait for each other",
    STANDBY,
    " || !isRecent(floor.advancedMs)",
    "",
    `${TEST}an idle cluster`,
  ),
  mutant(
    "78b: a standby discards its samples of the floor",
    PRUNE,
    "pruning.deferredFrom = null;",
    "pruning.deferredFrom = null; pruning.floors.length = 0;",
    `${TEST}after a takeover`,
  ),
  mutant(
    "78b: a takeover keeps the cursors",
    PRUNE,
    "resetCursors(ctx, pruning, globalFloor);",
    "",
    `${TEST}after a takeover`,
  ),
  mutant(
    "70d: a worker drains beside its server",
    "proposals/parts.ts",
    '!ctx.processName.startsWith("worker ")',
    "true",
    "proposals/drain: only the server drains",
  ),
];
