import { mutant } from "./mutant.ts";

/** Each mutant omits one rule of spec/TRUNCATION.md. */
export const truncation = [
  mutant(
    "truncation: a member is passed without a quorum in the next epoch",
    "protocol/truncation.ts",
    "isLive || chain.length > epoch",
    "isLive || chain.length >= epoch",
    "sim/truncation: step 3: nothing is truncated until a slow quorum has activated the next epoch",
  ),
  mutant(
    "truncation: an older format is truncated",
    "protocol/truncation.ts",
    ">= FIRST_FORMAT.boundedLog",
    ">= FIRST_FORMAT.boundedLog - 1",
    "sim/truncation: below format 9 the log is kept",
  ),
  mutant(
    "truncation: only the first voter ends the epoch",
    "proposals/membership/log-bound.ts",
    "place === -1 ||",
    "place !== 0 ||",
    "sim/truncation: step 4: the voters at a cut link end the epoch",
  ),
  mutant(
    "truncation: a resync needs Temporal",
    "proposals/membership/resync.ts",
    "runsInServer = boundsLog(ctx.identity.chain.at(-1))",
    "runsInServer = false",
    "sim/truncation: step 6: a voter resyncs without a quorum or Temporal",
  ),
  mutant(
    "truncation: the log is not backfilled",
    "proposals/membership/backfill.ts",
    "if (!voters.includes(self)) return;",
    "if (voters.includes(self)) return;",
    "sim/truncation: step 7: a resynced voter has the instances",
  ),
  mutant(
    "truncation: a learner stores every Commit",
    "proposals/membership/log-bound.ts",
    "(epoch) => isBacklogFull(ctx, state) &&",
    "(epoch) => false &&",
    "sim/truncation: steps 4 and 8: a stalled join",
  ),
  mutant(
    "truncation: a reported floor is ignored",
    "proposals/execution/progress.ts",
    "suspected(ctx, id) ?",
    "false ?",
    "proposals/unequal-stores: step 10: a voter catches up",
  ),
  mutant(
    "truncation: a resync keeps its old log",
    "proposals/membership/learn.ts",
    "await discardLog(ctx, source, transferId);",
    "",
    "proposals/unequal-stores: step 6a: the log from before the outage",
  ),
  mutant(
    "truncation: a resync keeps a failed backfill",
    "proposals/membership/discard-log.ts",
    "record.epoch > epoch",
    "false",
    "proposals/unequal-stores: steps 6 and 6a",
  ),
  mutant(
    "truncation: a full store cannot drain",
    "proposals/sync/fetch.ts",
    "return isNeeded &&",
    "return false &&",
    "proposals/unequal-stores: step 8a",
  ),
  mutant(
    "truncation: pruning stops at a gap",
    "proposals/sync/log-gaps.ts",
    "return gaps.slice(-GAPS_KEPT);",
    "return [];",
    "sim/truncation: step 9: the records below a snapshot's gap are pruned",
  ),
];
