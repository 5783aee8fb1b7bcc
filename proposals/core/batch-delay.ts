/**
 * Adaptive batching delay. Under CPU load, wait briefly so that more requests share one instance.
 * An idle process never waits (PROPOSAL 66).
 */

import type { Limits } from "../../protocol/limits.ts";
import type { Clock } from "../ports.ts";
import type { StopSignal } from "../stop.ts";

/** Load statistics: the requests in flight, their arrival rate, and the size of recent batches. */
export type RequestLoad = {
  inFlight: number;
  /** Requests that have arrived since `sinceMs`. */
  arrived: number;
  sinceMs: number;
  /** The last measured arrival rate, in requests per millisecond. */
  perMs: number;
  /** A decaying maximum of recent batch sizes. */
  typicalBatch: number;
  batchesSent: number;
  /** Ends the current delay early. Null if there is none, or if it must run in full. */
  endDelay: (() => void) | null;
};

/** The minimum window over which the arrival rate is measured. */
const WINDOW_MS = 100;
/** Each batch multiplies `typicalBatch` by this factor, or raises it to the batch's own size. */
const BATCH_SIZE_DECAY = 0.9;
/** Every sixteenth delay runs in full, to probe whether the load has grown. */
const FULL_DELAY_EVERY = 16;

export function noLoad(): RequestLoad {
  return {
    inFlight: 0,
    arrived: 0,
    sinceMs: Number.NEGATIVE_INFINITY,
    perMs: 0,
    typicalBatch: 0,
    batchesSent: 0,
    endDelay: null,
  };
}

/** Counts a request as in flight until `requestFinished`. */
export function requestStarted(load: RequestLoad, nowMs: number): void {
  load.inFlight++;
  load.arrived++;
  const passedMs = nowMs - load.sinceMs;
  if (passedMs < WINDOW_MS) return;
  load.perMs = load.arrived / passedMs;
  load.arrived = 0;
  load.sinceMs = nowMs;
}

export function requestFinished(load: RequestLoad): void {
  load.inFlight--;
}

/**
 * Scales a delay by CPU load: 0 while the process has idle time to spare, `maxMs` when it is
 * saturated.
 */
export function busyMs(clock: Clock, maxMs: number, limits: Limits): number {
  return (
    (maxMs * Math.max(0, clock.busyShare() - limits.pauseFromShare)) / (1 - limits.pauseFromShare)
  );
}

/**
 * `busyMs`, or 0 if too few requests are expected in that time. Waiting would then add latency
 * without filling the batch.
 */
export function delayMs(clock: Clock, load: RequestLoad, maxMs: number, limits: Limits): number {
  const ms = busyMs(clock, maxMs, limits);
  return Math.min(load.inFlight, load.perMs * ms) < limits.batchDelayRequestsMin ? 0 : ms;
}

/** Called whenever a request joins the queue for the next batch. */
export function endDelayIfComplete(load: RequestLoad, waiting: number, limits: Limits): void {
  if (isComplete(load, waiting, limits)) load.endDelay?.();
}

/**
 * Closed-loop clients send again as soon as they get a response, so a typical batch usually means
 * that all of them are queued. But if most requests are in flight elsewhere, a typical batch is
 * only a fraction of them, and it pays to wait for more, up to one instance.
 */
function isComplete(
  { typicalBatch, inFlight }: RequestLoad,
  waiting: number,
  limits: Limits,
): boolean {
  return waiting >= typicalBatch && waiting >= Math.min(inFlight / 2, limits.batchEntriesMax);
}

type DelayInput = {
  /** The size of the batch that was just sent. */
  readonly sent: number;
  /** The requests already queued for the next batch. */
  readonly waiting: number;
  readonly maxMs: number;
  readonly signal: StopSignal;
};

/** Waits between two batches, for `delayMs` or until a typical batch is queued. */
export async function batchDelay(
  clock: Clock,
  load: RequestLoad,
  { sent, waiting, maxMs, signal }: DelayInput,
  limits: Limits,
): Promise<void> {
  load.typicalBatch = Math.max(sent, load.typicalBatch * BATCH_SIZE_DECAY);
  load.batchesSent++;
  const isFull = load.batchesSent % FULL_DELAY_EVERY === 0;
  const ms = delayMs(clock, load, maxMs, limits);
  if (ms === 0 || signal.aborted || (!isFull && isComplete(load, waiting, limits))) return;
  await new Promise<void>((resolve) => {
    const end = () => {
      cancel();
      signal.removeEventListener("abort", end);
      load.endDelay = null;
      resolve();
    };
    const cancel = clock.after(ms, end);
    signal.addEventListener("abort", end);
    if (!isFull) load.endDelay = end;
  });
}
