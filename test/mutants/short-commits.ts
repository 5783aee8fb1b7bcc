import { type Mutant, mutant } from "./mutant.ts";

const FILE = "proposals/execution/short-commit.ts";

/** spec/PROPOSAL.md steps 25b and 51b. */
export const shortCommits: readonly Mutant[] = [
  mutant(
    "a short Commit's hash is not compared",
    FILE,
    " && hashOf(value) === hash",
    "",
    "proposals/short-commit: does not commit another payload",
  ),
  mutant(
    "a short Commit is sent to a learner",
    FILE,
    "isVoter && hasEntered",
    "hasEntered",
    "proposals/short-commit: a learner the whole one",
  ),
  mutant(
    "a short Commit is sent to a voter in an older epoch",
    FILE,
    "isVoter && hasEntered",
    "isVoter",
    "proposals/short-commit: has not entered the epoch",
  ),
  mutant(
    "a short Commit trusts a cached absence",
    FILE,
    " ?? ctx.store.transact((tx) => payloadIn(getInstance(tx, id), payloadHash))",
    "",
    "proposals/short-commit: another server wrote",
  ),
  mutant(
    "no whole Commit follows a missing payload",
    "proposals/execution/commit-everywhere.ts",
    ' && response.reply.kind === "ok"',
    "",
    "proposals/short-commit: missed the PreAccept",
  ),
];
