/**
 * The median of the voters' wall clocks, as estimated from heartbeats (PROPOSAL 53b). Owners take
 * `seq` from it, so that `seq` follows real time whatever the offsets between their own clocks are.
 * A wrong estimate costs latency, never safety. It needs a precision of milliseconds, so unlike
 * the cluster time (idempotency/clocks.ts), it filters several samples and extrapolates from them.
 */
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, currentLink, suspected } from "../core/context.ts";

/**
 * As in NTP's clock filter, the sample with the shortest round trip among this many counts:
 * queueing has distorted it least.
 */
const SAMPLES = 8;

export type MedianClock = {
  /**
   * Records that a peer's clock showed `wallMs` in a reply that has just arrived after
   * `roundTripMs`.
   */
  record(peer: ReplicaId, wallMs: number, roundTripMs: number): void;
  /** A whole number of milliseconds, below the `seq` that is reserved for purges (TOMBSTONES 8). */
  nowMs(): number;
};

type Sample = { readonly offsetMs: number; readonly roundTripMs: number };

export function createMedianClock(ctx: Context): MedianClock {
  const samples = new Map<ReplicaId, readonly Sample[]>();
  let medianOffsetMs = 0;

  function offsetsOf(voter: ReplicaId): readonly number[] {
    if (voter === ctx.identity.replica?.self) return [0];
    const recent = suspected(ctx, voter) ? [] : (samples.get(voter) ?? []);
    return recent.length === 0
      ? []
      : [recent.reduce((best, one) => (one.roundTripMs <= best.roundTripMs ? one : best)).offsetMs];
  }

  return {
    record(peer, wallMs, roundTripMs) {
      const sample = { offsetMs: wallMs + roundTripMs / 2 - ctx.clock.wallMs(), roundTripMs };
      samples.set(peer, [...(samples.get(peer) ?? []), sample].slice(-SAMPLES));
      const offsets = (currentLink(ctx)?.voters ?? []).flatMap(offsetsOf).sort((a, b) => a - b);
      medianOffsetMs = offsets[Math.ceil(offsets.length / 2) - 1] ?? 0;
    },
    nowMs: () =>
      Math.min(
        Math.max(0, Math.round(ctx.clock.wallMs() + medianOffsetMs)),
        Number.MAX_SAFE_INTEGER - 1,
      ),
  };
}
