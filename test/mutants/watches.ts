import { type Mutant, mutant } from "./mutant.ts";

const tail = (name: string, from: string, to: string, test: string) =>
  mutant(`watches: ${name}`, "store/stream-tail.ts", from, to, `proposals/stream-tail: ${test}`);

/** Each mutant serves a change from memory that the store does not have at that position. */
export const watches: readonly Mutant[] = [
  tail(
    "the batches of other processes go unnoticed",
    "outcome?.counter !== (known?.counter ?? 0) + step",
    "outcome === null",
    "another process is not skipped",
  ),
  tail("a read overlaps an append", "generation += appends;", "", "during a read"),
  tail(
    "a change outlives its session",
    " && known.session === backend.session()",
    "",
    "was rolled back",
  ),
  tail(
    "a change outlives its maximum age",
    "if (expiredUpTo !== undefined) tail = null;",
    "",
    "an expired change",
  ),
];
