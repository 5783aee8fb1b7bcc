/**
 * Paired measurements: the candidates take turns in each round, so that a change in the machine's
 * speed affects all of them alike.
 */
import { type Load, type Measured, runLoad } from "../../cli/bench/load.ts";

const attemptsMax = 8;

/** The candidates in the order of a round. It rotates, so that none is always first. */
export function inTurn<T>(candidates: readonly T[], round: number): T[] {
  const first = round % candidates.length;
  return [...candidates.slice(first), ...candidates.slice(0, first)];
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = (sorted.length - 1) / 2;
  return (
    ((sorted[Math.floor(middle)] ?? Number.NaN) + (sorted[Math.ceil(middle)] ?? Number.NaN)) / 2
  );
}

/** The ratio within each round. */
export function ratios(values: readonly number[], baseline: readonly number[]): number[] {
  return values.map((value, round) => value / (baseline[round] ?? Number.NaN));
}

/**
 * Runs a closed loop. A run in which a request failed or none succeeded would distort the figures,
 * so it is repeated for twice as long.
 *
 * @throws Error if all attempts end that way
 */
export async function runClosedLoop(
  load: Omit<Load, "ratePerSecond">,
  attemptsLeft = attemptsMax,
): Promise<Measured> {
  const { all, errorTexts } = await runLoad({ ...load, ratePerSecond: null });
  if (all.errors === 0 && all.perSecond > 0) return all;
  const problem =
    all.errors === 0
      ? "no request succeeded"
      : `${all.errors} requests failed, such as with ${errorTexts[0]}`;
  if (attemptsLeft === 1) throw new Error(problem);
  console.error(`  a measurement is repeated, because ${problem}`);
  return runClosedLoop(
    { ...load, warmUpSeconds: load.warmUpSeconds + load.seconds, seconds: 2 * load.seconds },
    attemptsLeft - 1,
  );
}
