import { type Mutant, mutant } from "./mutant.ts";

const SUBMIT = "protocol/acceptor-own.ts";
const LIST = "proposals/write/predecessors.ts";
const COMMIT = "proposals/execution/commit-everywhere.ts";
const REPLACE = "for (const earlier of explicit) newest.delete(earlier);";
const TEST = "proposals/predecessors";

/** Each mutant breaks a part of PROPOSAL 10a. */
export const predecessors: readonly Mutant[] = [
  mutant(
    "predecessors: the floor is the stored prefix",
    SUBMIT,
    ", predecessors.floor]",
    "]",
    `${TEST}: lost Commit`,
  ),
  mutant(
    "predecessors: none above a gap",
    SUBMIT,
    ", ...predecessors.explicit]",
    "]",
    `${TEST}: above a gap`,
  ),
  mutant(
    "predecessors: only the last one counts",
    LIST,
    REPLACE,
    "newest.clear();",
    `${TEST}: a concurrent write`,
  ),
  mutant("predecessors: none is replaced", LIST, REPLACE, "", `${TEST}: does not grow`),
  mutant(
    "predecessors: any outcome counts",
    "proposals/parts.ts",
    'if (outcome.kind === "executed") ',
    "",
    `${TEST}: timed out`,
  ),
  mutant(
    "predecessors: they make a Commit urgent",
    COMMIT,
    "!includesId(predecessors, id)",
    "true",
    `${TEST}: urgent`,
  ),
];
