import { boundedReads } from "./bounded-reads.ts";
import { keys } from "./keys.ts";
import { leases } from "./leases.ts";
import { lists } from "./lists.ts";
import type { Mutant } from "./mutant.ts";
import { progress } from "./progress.ts";
import { section7 } from "./section-7.ts";
import { section10 } from "./section-10.ts";
import { shortCommits } from "./short-commits.ts";
import { tombstones } from "./tombstones.ts";
import { voterCommits } from "./voter-commits.ts";

export const mutants: readonly Mutant[] = [
  ...section7,
  ...voterCommits,
  ...progress,
  ...section10,
  ...lists,
  ...boundedReads,
  ...shortCommits,
  ...leases,
  ...keys,
  ...tombstones,
];
