import { type Mutant, mutant } from "./mutant.ts";

/** spec/INTEGRITY.md: each mutant omits one of its rules. */
export const integrity: readonly Mutant[] = [
  mutant(
    "a lease that only this voter lacks counts as ended",
    "proposals/leases/expiry.ts",
    "await cluster.endedElsewhere(absent, instance)",
    "absent",
    "proposals/lost-records: LEASES 11b",
  ),
  mutant(
    "a comparison has no barrier between its rounds",
    "proposals/integrity/inspect.ts",
    "await awaitExecuted(ctx, after);",
    "",
    "proposals/lost-records: one that stays behind are unverified",
  ),
  mutant(
    "a restarted server ignores the mark of a loss",
    "proposals/replica.ts",
    "await parts.lossMark.load();",
    "",
    "proposals/lost-records: the mark is stored in a full store",
  ),
  mutant(
    "any loss ends voting",
    "proposals/core/status.ts",
    "votingGuard.loss?.suspendsVoting === true",
    "votingGuard.loss !== null",
    "proposals/lost-records: give an intact voter its quorum",
  ),
  mutant(
    "an accepted loss ignores the learners",
    "proposals/integrity/accept-loss.ts",
    "!voters.includes(id)",
    "false",
    "proposals/accept-loss: blocks the acceptance while it is intact",
  ),
  mutant(
    "an accepted loss leaves no gap",
    "proposals/integrity/accept-loss.ts",
    'tx.append("gap");',
    "",
    "proposals/accept-loss: a watcher gets a gap",
  ),
  mutant(
    "an accepted loss clears the change stream",
    "proposals/integrity/accept-loss.ts",
    'tx.append("gap");',
    "tx.append(null);",
    "proposals/accept-loss: the history of a lost key is served",
  ),
  mutant(
    "a loss is accepted before the other servers can notice its mark",
    "proposals/integrity/accept-loss.ts",
    "await ctx.clock.sleep(markKeptMs(ctx));",
    "",
    "proposals/accept-loss: even if it misses the mark",
  ),
];
