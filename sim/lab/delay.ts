/** Message latency. */
import type { Rng } from "../random.ts";
import { roundTripMs } from "./matrix.ts";
import type { Setting } from "./setting.ts";

/**
 * The one-way latency between two datacenters in milliseconds, including half of the processing
 * overhead of a round trip.
 */
export function oneWay(
  { matrix, placement, overheadMs, jitter }: Setting,
  rng: Rng | null,
  from: number,
  to: number,
): number {
  const delayMs = roundTripMs(matrix, placement[from] as string, placement[to] as string) / 2;
  return (
    delayMs * (1 + (jitter > 0 && rng !== null ? jitter * rng.next() : 0)) +
    handlingMs(overheadMs, rng) / 2
  );
}

/** Samples the overhead. Without `rng`, returns the middle value. */
function handlingMs(overheadMs: Setting["overheadMs"], rng: Rng | null): number {
  if (typeof overheadMs === "number") return overheadMs;
  if (rng !== null) return rng.pick(overheadMs);
  return [...overheadMs].sort((a, b) => a - b)[overheadMs.length >> 1] ?? 0;
}
