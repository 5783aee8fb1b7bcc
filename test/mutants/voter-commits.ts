import { type Mutant, mutant } from "./mutant.ts";

const RULE = "protocol/voter-commit.ts";
const HANDLER = "proposals/peer-handler.ts";
const COMMIT = "if (implied !== null) void commitAccepted(ctx, implied);";

/**
 * spec/PROPOSAL.md steps 24a and 51c: each mutant applies them where they do not hold, or omits a
 * part of them.
 */
export const voterCommits: readonly Mutant[] = [
  mutant("24a: a voter commits at any ballot", RULE, "ballot.counter !== 0 || ", "", "T43"),
  mutant("24a: a voter commits among five", RULE, ".slow === 2", ".slow <= 3", "T43"),
  mutant(
    "24a: the quorum of the newest link counts",
    RULE,
    "linkOf(chain, epoch)",
    "chain.at(-1) ?? null",
    "T42",
  ),
  mutant(
    "24a: a frozen voter commits what it refuses",
    RULE,
    'reply.kind !== "acceptOk"',
    '!["acceptOk", "frozen"].includes(reply.kind)',
    "T41",
  ),
  mutant(
    "24a: the commit does not wait for the durable accept",
    HANDLER,
    "const step = stepAcceptor(tx, request, ctx.limits);",
    `const step = stepAcceptor(tx, request, ctx.limits);
    const early = impliedCommit(tx, request, step.reply);
    if (early !== null) queueMicrotask(() => void commitAccepted(ctx, early));`,
    "T39",
  ),
  mutant(
    "24a: the voter commits but does not execute",
    HANDLER,
    COMMIT,
    "if (implied !== null) void ctx.store.transact((tx) => applyWrites(tx, stepAcceptor(tx, implied, ctx.limits).writes)).catch(ctx.stopIfInvariantViolated);",
    "T40",
  ),
  mutant(
    "24a: the owner does not broadcast a voter's decision",
    "proposals/write/lead.ts",
    "await commitReported(",
    "await commitLearned(",
    "T36",
  ),
  mutant(
    "24a: a recovery does not broadcast a voter's decision",
    "proposals/recovery/recover.ts",
    "import { commitReported, ",
    "import { commitLearned as commitReported, ",
    "T38",
    "T37",
  ),
];
