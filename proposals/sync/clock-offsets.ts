/**
 * The offset of each peer's wall clock, for monitoring. Unlike the median clock, it also takes the
 * time from refusals, which are not authenticated, so the protocol must not use it.
 */
import type { ReplicaId } from "../../protocol/types.ts";
import type { Clock } from "../ports.ts";

/**
 * A sample outlasts a few lost heartbeats, but not an outage, during which the clock may be
 * corrected.
 */
const SAMPLE_TTL_MS = 10_000;

export type ClockOffsets = {
  /**
   * Records that a peer's clock showed `wallMs` in a response that has just arrived after
   * `roundTripMs`.
   */
  record(peer: ReplicaId, wallMs: number, roundTripMs: number): void;
  /** See `PeerHealth.clockAheadMs`. */
  aheadMs(peer: ReplicaId): number | null;
};

export function createClockOffsets(clock: Clock): ClockOffsets {
  const samples = new Map<ReplicaId, { readonly aheadMs: number; readonly atMs: number }>();
  return {
    record(peer, wallMs, roundTripMs) {
      // The peer read its clock at some point of the round trip. Taking the nearest one keeps a
      // delay or a pause from looking like skew.
      const receivedMs = clock.wallMs();
      const nearestMs = Math.min(Math.max(wallMs, receivedMs - roundTripMs), receivedMs);
      samples.set(peer, { aheadMs: wallMs - nearestMs, atMs: clock.monotonicMs() });
    },
    aheadMs(peer) {
      const sample = samples.get(peer);
      return sample === undefined || clock.monotonicMs() - sample.atMs > SAMPLE_TTL_MS
        ? null
        : sample.aheadMs;
    },
  };
}
