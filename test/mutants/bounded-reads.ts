import { type Mutant, mutant } from "./mutant.ts";

const BARRIER = "proposals/read/periodic-barrier.ts";
const READER = "proposals/read/bounded.ts";

function planted(name: string, file: string, from: string, to: string, test: string): Mutant {
  return mutant(`61c: ${name}`, file, from, to, `proposals/bounded-read: ${test}`);
}

/** spec/PROPOSAL.md step 61c: each mutant omits a check of a read with a bounded age. */
export const boundedReads: readonly Mutant[] = [
  planted("the age is not checked", BARRIER, " && ageOf(newest, clock) < maxAgeMs", "", "serves its old value"),
  planted(
    "the age counts from the end of the barrier",
    BARRIER,
    "newest = barrier;",
    "newest = { ...barrier, began: readClocks(clock) };",
    "counts the age from the start",
  ),
  planted("only the monotonic clock counts", BARRIER, ", now.wallMs - began.wallMs, now.uptimeMs - began.uptimeMs", "", "notices the time"),
  planted("the value comes from the cache", READER, 'store.read("value"', 'store.readCached("value"', "another server"),
  planted("a suspension during the read is ignored", READER, "if (!wasSuspendedSince(ctx, barrier) && ", "if (", "was rolled back"),
  planted("a suspension that has ended is ignored", READER, "votingGuard.suspensions !== barrier.suspensions || ", "", "has already ended"),
  planted("a resync is ignored", READER, " && local.chain?.links.at(-1)?.epoch === barrier.epoch", "", "during a resync"),
  planted("the barriers never stop", BARRIER, "clock.monotonicMs() + DEMAND_MS", "Number.POSITIVE_INFINITY", "follow the smallest"),
];
