/**
 * Detects that the servers of this replica starve each other with conflicting transactions
 * (LATENCY 77a).
 */

import type { Context } from "../core/context.ts";
import { stopOrLog } from "../core/failures.ts";
import { hasStatus } from "../core/status.ts";
import { refreshProgress } from "../execution/progress.ts";
import type { Retrying } from "../ports.ts";

/** In a process that is busier than this, a slow read alone says nothing about the store. */
const BUSY_SHARE_MAX = 0.3;

/** The times are those since the transaction's first conflict. */
type Observed = {
  readonly conflicts: number;
  readonly ageMs: number;
  readonly lastConflictMs: number;
};

/**
 * @param probeFromMs until then, a slow read counts only under sustained contention
 * @returns a check that must be called several times a second
 */
export function createStarvationCheck(ctx: Context, probeFromMs = -Infinity): () => boolean {
  const { store, clock, limits } = ctx;
  let observed = new Map<Retrying, Observed>();
  let checkedMs = clock.monotonicMs();
  let probe: "idle" | "running" | "slow" = "idle";
  /** A leaky bucket: it fills while a transaction is being retried, and drains otherwise. */
  let contendedMs = 0;
  // The bursts of conflicts that a standby causes can outlast `starvedAfterMs`.
  const isContended = (): boolean => contendedMs > 2 * limits.starvedAfterMs;

  async function isReadSlow(): Promise<boolean> {
    const startMs = clock.monotonicMs();
    await refreshProgress(ctx).catch(
      stopOrLog(ctx, "the read that measures the store's latency failed"),
    );
    const readMs = clock.monotonicMs() - startMs;
    // Under sustained contention, waiting for a core prolongs each retry just as a slow store does.
    if (isContended()) return readMs >= limits.contendedReadMs;
    return (
      startMs >= probeFromMs &&
      readMs >= limits.starvedReadMs &&
      clock.busyShare() <= BUSY_SHARE_MAX
    );
  }

  async function probeStore(): Promise<void> {
    probe = "running";
    // One slow read may be a brief stall.
    probe = (await isReadSlow()) && (await isReadSlow()) ? "slow" : "idle";
  }

  return () => {
    const nowMs = clock.monotonicMs();
    // A pause of this process is no starvation.
    const elapsedMs = Math.min(nowMs - checkedMs, limits.starvedAfterMs / 3);
    checkedMs = nowMs;
    const { count, retrying } = store.inProgress();
    observed = new Map(retrying.map((one) => [one, observe(one, observed.get(one), elapsedMs)]));
    contendedMs =
      retrying.length > 0
        ? Math.min(contendedMs + elapsedMs, 3 * limits.starvedAfterMs)
        : Math.max(contendedMs - elapsedMs, 0);
    const isStoreSlow = probe === "slow";
    if (isStoreSlow) probe = "idle";
    if (count < limits.starvedMin) return false;
    // On a slow store one server can win every conflict, and would never notice that the others
    // starve.
    if (isStoreSlow) return true;
    if (probe === "idle" && (nowMs >= probeFromMs || isContended())) void probeStore();
    // A server that refuses requests for its backlog anyway loses nothing by backing off at once.
    const isRefusing = !hasStatus(ctx, "recordsLost") && hasStatus(ctx, "farBehind");
    const starvedMs = isRefusing ? 0 : limits.starvedAfterMs;
    return (
      [...observed.values()].filter(({ lastConflictMs }) => lastConflictMs >= starvedMs).length >=
      limits.starvedMin
    );
  };
}

function observe(
  { conflicts }: Retrying,
  before: Observed | undefined,
  elapsedMs: number,
): Observed {
  if (before === undefined) return { conflicts, ageMs: 0, lastConflictMs: 0 };
  const ageMs = before.ageMs + elapsedMs;
  return {
    conflicts,
    ageMs,
    lastConflictMs: conflicts > before.conflicts ? ageMs : before.lastConflictMs,
  };
}
