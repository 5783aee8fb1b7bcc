/**
 * Runs the read barrier for all keys periodically, so that this process knows how stale its store
 * can be (PROPOSAL 61c). One loop serves reads with a bounded age and watches with progress events,
 * and runs only while there are any.
 */

import type { Epoch } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { type Failures, stopOrLog } from "../core/failures.ts";
import type { Clock } from "../ports.ts";

const TICK_MS = 100;
/** Watches use this period. */
const PERIOD_TICKS_MAX = 10;
/**
 * The possible times between the starts of two barriers. Each divides the longest, so that watches
 * get one barrier in each second.
 */
const PERIODS_TICKS: readonly number[] = [1, 2, 5, PERIOD_TICKS_MAX];
/** Most of a bound is left for the barrier's own duration, which is at least one round trip. */
const BARRIERS_PER_BOUND = 5;
/** The loop keeps its period for this long after the last read that needed it. */
const DEMAND_MS = 30_000;
/** Barriers overlap, since one can take longer than the period. */
const IN_FLIGHT_MAX = 4;
const TIMEOUT_MS = 5_000;
/** A time service may slew a clock by a twelfth. */
const DRIFT_MARGIN = 1.2;

/** A completed barrier: the store has every write that was acknowledged before it began. */
export type Barrier = {
  readonly began: ClockReadings;
  readonly epoch: Epoch;
  /** `VotingGuard.suspensions` when it began. */
  readonly suspensions: number;
};
type ClockReadings = {
  readonly monotonicMs: number;
  readonly wallMs: number;
  readonly uptimeMs: number;
};

export type PeriodicBarrier = {
  /**
   * The newest barrier, and an upper bound of the time since it began. Keeps the loop running at a
   * period that suits all these bounds.
   */
  newestFor(
    boundsMs: Iterable<number>,
  ): { readonly barrier: Barrier; readonly ageMs: number } | null;
  /**
   * Reports the monotonic start time of each barrier that completes, and keeps the loop running.
   * @returns a function that unsubscribes
   */
  subscribe(listener: (beganMs: number) => void): () => void;
};

type Dependencies = Pick<
  Context,
  "clock" | "identity" | "votingGuard" | "stop" | keyof Failures
> & {
  /**
   * The read barrier for all keys: resolves once every write that was acknowledged before the call
   * is executed here (PROPOSAL 61b).
   */
  readonly awaitAllWrites: (timeoutMs: number) => Promise<void>;
};

export function createPeriodicBarrier({
  clock,
  identity,
  votingGuard,
  stop,
  awaitAllWrites,
  ...failures
}: Dependencies): PeriodicBarrier {
  const listeners = new Set<(beganMs: number) => void>();
  /** For each period, the monotonic time until which reads need it. */
  const demandUntilMs = new Map<number, number>();
  let newest: Barrier | null = null;
  let inFlight = 0;
  let isRunning = false;

  /** The shortest period that is needed, or null if none is. */
  function neededPeriod(): number | null {
    const nowMs = clock.monotonicMs();
    const forReads = PERIODS_TICKS.find((ticks) => nowMs < (demandUntilMs.get(ticks) ?? nowMs));
    return forReads ?? (listeners.size > 0 ? PERIOD_TICKS_MAX : null);
  }

  async function runBarrier(): Promise<void> {
    const epoch = identity.replica?.epoch;
    if (epoch === undefined) return;
    const barrier: Barrier = {
      began: readClocks(clock),
      epoch,
      suspensions: votingGuard.suspensions,
    };
    inFlight++;
    try {
      await awaitAllWrites(TIMEOUT_MS);
    } finally {
      inFlight--;
    }
    if (newest !== null && newest.began.monotonicMs > barrier.began.monotonicMs) return;
    newest = barrier;
    for (const listener of listeners) listener(barrier.began.monotonicMs);
  }

  async function loop(): Promise<void> {
    isRunning = true;
    for (let ticks = PERIOD_TICKS_MAX; !stop.signal.aborted; ticks++) {
      const periodTicks = neededPeriod();
      if (periodTicks === null) break;
      if (ticks >= periodTicks && inFlight < IN_FLIGHT_MAX) {
        ticks = 0;
        // A barrier fails without a quorum. The previous one then grows old, which is all that
        // readers need to know.
        runBarrier().catch(stopOrLog(failures, "a periodic read barrier failed"));
      }
      await clock.sleep(TICK_MS, stop.signal);
    }
    isRunning = false;
  }

  return {
    newestFor(boundsMs) {
      for (const maxAgeMs of boundsMs) {
        // Barriers could hardly ever meet a bound below one tick.
        if (maxAgeMs < TICK_MS) continue;
        demandUntilMs.set(periodFor(maxAgeMs), clock.monotonicMs() + DEMAND_MS);
        if (!isRunning) void loop();
      }
      return newest === null ? null : { barrier: newest, ageMs: ageOf(newest, clock) };
    },
    subscribe(listener) {
      listeners.add(listener);
      if (!isRunning) void loop();
      return () => void listeners.delete(listener);
    },
  };
}

function periodFor(maxAgeMs: number): number {
  return PERIODS_TICKS.findLast((ticks) => ticks * TICK_MS * BARRIERS_PER_BOUND <= maxAgeMs) ?? 1;
}

function readClocks(clock: Clock): ClockReadings {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs(), uptimeMs: clock.uptimeMs() };
}

/**
 * An upper bound. The monotonic clock stops while the machine is suspended, and the wall clock may
 * be set back.
 */
function ageOf({ began }: Barrier, clock: Clock): number {
  const now = readClocks(clock);
  return (
    DRIFT_MARGIN *
    Math.max(
      now.monotonicMs - began.monotonicMs,
      now.wallMs - began.wallMs,
      now.uptimeMs - began.uptimeMs,
    )
  );
}
