/** What everything in one simulated run shares. */

import { defaultFormats } from "../protocol/format.ts";
import type { Limits } from "../protocol/limits.ts";
import type { InstanceId } from "../protocol/types.ts";
import { type Coverage, createCoverage } from "./coverage.ts";
import { createLimits, type MutableLimits } from "./limits.ts";
import { createRng, type Rng } from "./random.ts";
import { createSchedule, type Schedule } from "./schedule.ts";
import { createTrace, type Trace } from "./trace.ts";

/** A violated invariant. `invariant` is its number in spec/INVARIANTS.md, or a name. */
export type Violation = {
  readonly invariant: string;
  readonly message: string;
  readonly ids: readonly InstanceId[];
  readonly atMs: number;
};

export type World = {
  readonly schedule: Schedule;
  /**
   * Replaced before a second cluster is created, which would otherwise draw the ids of the first.
   */
  rng: Rng;
  readonly trace: Trace;
  readonly coverage: Coverage;
  /** Shared by all processes, so a change takes effect in all of them at once. */
  readonly limits: MutableLimits;
  readonly formats: { newest: number };
  /** The interval of the background comparison in new servers. At 0 it is off. */
  verifyIntervalMs: number;
  /** The maximum age of changes in new processes. */
  changesAgeMaxMs: number | null;
  /**
   * Whether a learner has got a snapshot that lacks a key and has no digest. Its data then really
   * differs, until it resyncs.
   */
  hasDefectiveSnapshot: boolean;
  /** The skipped hours: time that passed on all clocks while no events ran. */
  passedMs: number;
  /** The virtual time at which hours last passed. */
  hoursPassedAtMs: number;
  /** The first one ends the run. */
  violation: Violation | null;
};

type WorldOptions = {
  readonly keepsLines?: boolean;
  readonly limits?: Partial<Limits>;
  readonly verifyIntervalMs?: number;
};

/** Creates an empty world. `keepsLines`: the trace is kept as text. */
export function createWorld(
  seed: string,
  { keepsLines = false, limits, verifyIntervalMs = 0 }: WorldOptions = {},
): World {
  const schedule = createSchedule();
  return {
    schedule,
    rng: createRng(seed),
    trace: createTrace({ nowMs: schedule.nowMs, keepsLines }),
    coverage: createCoverage(),
    limits: createLimits(limits),
    formats: { ...defaultFormats },
    hasDefectiveSnapshot: false,
    verifyIntervalMs,
    changesAgeMaxMs: null,
    passedMs: 0,
    hoursPassedAtMs: Number.NEGATIVE_INFINITY,
    violation: null,
  };
}

/**
 * Runs events until the promise settles. Returns null if a violation occurred or the events ran out
 * first.
 */
export async function runUntil<T>(world: World, promise: Promise<T>): Promise<T | null> {
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  promise.then(end, end);
  await world.schedule.run(() => isOver || world.violation !== null);
  return isOver ? promise : null;
}

export function violate(
  world: World,
  invariant: string,
  message: string,
  ids: readonly InstanceId[] = [],
): void {
  world.trace.line(ids, () => `VIOLATION ${invariant}: ${message}`);
  world.violation ??= { invariant, message, ids, atMs: world.schedule.nowMs() };
}

/** Resolves after `ms` of virtual time. For code outside the simulated processes. */
export function pause(world: World, ms: number): Promise<void> {
  return new Promise((resolve) => world.schedule.after(ms, resolve));
}

/** Settles like the promise, or resolves with null after a timeout of `ms` in virtual time. */
export function within<T>(world: World, ms: number, promise: Promise<T>): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const timer = world.schedule.after(ms, () => resolve(null));
    promise.then(
      (value) => {
        world.schedule.cancel(timer);
        resolve(value);
      },
      (error) => {
        world.schedule.cancel(timer);
        reject(error);
      },
    );
  });
}
