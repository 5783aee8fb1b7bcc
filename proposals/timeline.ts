/**
 * Records what a request waits for, so that the log can explain a slow one. A batch has one
 * timeline, which its requests follow instead of copying it. Nothing is added up until a request
 * has turned out to be slow. No decision of the protocol depends on a timeline.
 */
import type { InstanceId, ReplicaId } from "../protocol/types.ts";
import type { Clock } from "./ports.ts";

/** "lock" is the wait for another holder, which the client has asked for. */
export type Phase = "queue" | "store" | "quorum" | "dependencies" | "lock";

/** Whom a phase waits for. It is a function, because the answer changes during the phase. */
export type Cause = () => {
  /** The voter whose reply completed the quorum or, without one, the first of `unanswered`. */
  readonly slowestPeer?: ReplicaId | undefined;
  readonly unanswered?: readonly ReplicaId[];
  readonly dependency?: InstanceId | undefined;
};

/**
 * A phase, another timeline to follow, several concurrent ones of which the slowest counts, or null
 * for time that belongs to no phase.
 */
type Activity = Phase | Timeline | Timeline[] | null;

/** It lasts until the next step begins. */
type Step = {
  readonly atMs: number;
  readonly activity: Activity;
  readonly cause: Cause | undefined;
  readonly previous: Step | null;
};

export type Timeline = { last: Step | null };
export type Span = {
  readonly phase: Phase;
  readonly ms: number;
  readonly cause?: Cause | undefined;
};

export function createTimeline(): Timeline {
  return { last: null };
}

/** Begins the next step. Background work has no timeline, and then the clock is not read. */
export function enter(
  clock: Pick<Clock, "monotonicMs">,
  timeline: Timeline | undefined,
  activity: Activity,
  cause?: Cause,
): void {
  if (timeline === undefined || (timeline.last?.activity === activity && !cause)) return;
  enterAt(clock.monotonicMs(), timeline, activity, cause);
}

/** As `enter`, for a caller that has read the clock, perhaps for a whole batch. */
export function enterAt(
  atMs: number,
  timeline: Timeline | undefined,
  activity: Activity,
  cause?: Cause,
): void {
  if (timeline !== undefined) timeline.last = { atMs, activity, cause, previous: timeline.last };
}

/** Counts the time until `work` settles as `activity`. */
export function during<T>(
  clock: Pick<Clock, "monotonicMs">,
  timeline: Timeline | undefined,
  activity: Activity,
  work: Promise<T>,
): Promise<T> {
  enter(clock, timeline, activity);
  return work.finally(() => enter(clock, timeline, null));
}

/** The phases between two times, the latest first. They do not overlap. */
export function* spansOf(timeline: Timeline, fromMs: number, toMs: number): Generator<Span> {
  let endMs = toMs;
  for (let step = timeline.last; step !== null && endMs > fromMs; step = step.previous) {
    const { activity, cause } = step;
    const startMs = Math.max(step.atMs, fromMs);
    if (startMs >= endMs) continue;
    if (typeof activity === "string") yield { phase: activity, ms: endMs - startMs, cause };
    else if (Array.isArray(activity)) yield* spansOf(slowestOf(activity), startMs, endMs);
    else if (activity !== null) yield* spansOf(activity, startMs, endMs);
    endMs = startMs;
  }
}

/** One that is still in a phase, or else the one that left its last phase latest. */
function slowestOf(timelines: readonly Timeline[]): Timeline {
  const endMs = ({ last }: Timeline) => {
    if (last === null) return Number.NEGATIVE_INFINITY;
    return last.activity === null ? last.atMs : Number.POSITIVE_INFINITY;
  };
  return timelines.reduce((slowest, each) => (endMs(each) > endMs(slowest) ? each : slowest));
}
