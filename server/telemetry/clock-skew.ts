/** Compares the wall clock of this process with those of its peers. */
import type { PeerHealth } from "../../proposals/api.ts";
import type { Advisory } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";

/** Well below the skew at which requests fail. The alert EpoxyClockSkew has the same threshold. */
const SKEW_MS_MAX = 10_000;

/**
 * The lower median of the differences from the peers' clocks. It is large only if most peers
 * disagree with this process, so it singles out one wrong clock of three. Null if no peer responds.
 */
export function clockSkewSeconds(peers: readonly PeerHealth[]): number | null {
  const seconds = peers
    .flatMap(({ clockAheadMs }) => (clockAheadMs == null ? [] : Math.abs(clockAheadMs) / 1_000))
    .sort((a, b) => a - b);
  return seconds[Math.ceil(seconds.length / 2) - 1] ?? null;
}

/** Peers are given by id and not by name, because `/readyz` needs no token. */
export function clockAdvisories(peers: readonly PeerHealth[]): Advisory[] {
  const skewed = peers.flatMap(({ id, clockAheadMs: ms }) =>
    ms == null || Math.abs(ms) <= SKEW_MS_MAX ? [] : { id, ms },
  );
  if (skewed.length === 0) return [];
  const differences = skewed.map(
    ({ id, ms }) =>
      `${Math.round(Math.abs(ms) / 1_000)} s ${ms > 0 ? "behind" : "ahead of"} datacenter ${id}`,
  );
  const { clocksDifferMs, clocksAgreeMs } = fixedLimits;
  const effect = `Beyond ${clocksDifferMs / 1_000} s, datacenters with a peer secret reject each other's messages. Beyond ${clocksAgreeMs / 60_000} minutes, writes with an idempotency key can fail.`;
  return [
    {
      code: "clockSkew",
      message: `Its clock is ${differences.join(" and ")}: synchronize these clocks by NTP. ${effect}`,
      about: skewed.map(({ id }) => id),
    },
  ];
}
