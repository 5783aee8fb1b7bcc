import { type Mutant, mutant } from "./mutant.ts";

const READ = "proposals/read/read.ts";
const READ_INDEX = "proposals/read/read-index.ts";
const STATUS = "proposals/core/status.ts";

/** Reads at a learner: RECONFIGURE 3d, and PROPOSAL 60a, 61 and 61a. */
export const learners: readonly Mutant[] = [
  mutant(
    "60a: a learner ignores the floor of the replies",
    READ_INDEX,
    "await assertExecuted(ctx, index.globalFloor);",
    "await assertExecuted(ctx, []);",
    "proposals/learner-reads: missed its removal",
  ),
  mutant(
    "60a: a learner counts itself towards the quorum",
    READ_INDEX,
    "oks.length < need.slow ||",
    "oks.length + (isVoter ? 0 : 1) < need.slow ||",
    "proposals/learner-reads: does not count itself",
  ),
  mutant(
    "60a: a learner's server knows only what it has executed itself",
    READ_INDEX,
    "if (frontierWithin(floor, await executedPrefix(ctx))) return;",
    "",
    "proposals/learner-reads: second server",
  ),
  mutant(
    "74d: a voter does not hedge what a learner fetches",
    "proposals/recovery/hedge.ts",
    "if (isMissing(ctx, id)) ctx.blocked.markUrgent(id);",
    "",
    "proposals/learner-reads: names but cannot send",
  ),
  mutant(
    "61: a learner returns a counter after an incomplete round",
    READ,
    'if (hasStatus(ctx, "learner")) throw',
    'if (hasStatus(ctx, "learner")) return state; if (hasStatus(ctx, "learner")) throw',
    "proposals/learner-reads: quiet counter",
  ),
  mutant(
    "3d: a learner that has executed its removal serves reads",
    STATUS,
    '"unlisted", "suspendedLearner"]',
    '"suspendedLearner"]',
    "proposals/learner-reads: executed its removal",
  ),
  mutant(
    "3d: a suspended learner serves optimistic reads and watches",
    STATUS,
    '"unlisted", "suspendedLearner"]',
    '"unlisted"]',
    "proposals/learner-reads: suspended learner",
  ),
];
