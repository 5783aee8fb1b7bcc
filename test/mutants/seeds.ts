import { runSeed } from "../../sim/run.ts";

/** `violation` names the broken invariant, and `detail` has the full report. */
export type SeedsResult = {
  readonly seeds: number;
  readonly violation: string | null;
  readonly detail?: string;
};

/** Runs seeds until one breaks an invariant, the last one is done, or the time is over. */
export async function runSeeds(input: {
  readonly from: number;
  readonly count: number;
  readonly operations: number;
  readonly secondsMax: number;
}): Promise<SeedsResult> {
  const startMs = performance.now();
  const seconds = () => (performance.now() - startMs) / 1000;
  for (let at = 0; at < input.count; at++) {
    if (seconds() > input.secondsMax) return { seeds: at, violation: null };
    const { violation } = await runSeed({ seed: input.from + at, operations: input.operations });
    if (violation !== null)
      return { seeds: at + 1, violation: violation.invariant, detail: violation.message };
  }
  return { seeds: input.count, violation: null };
}
