/** Limits for simulated and in-memory clusters, which may change while the cluster runs. */
import { defaultLimits, type Limits } from "../protocol/limits.ts";

export type MutableLimits = { -readonly [Name in keyof Limits]: number };

/**
 * A copy of the defaults with `overrides`. It is sealed, so assigning to a fixed or misspelled
 * limit throws, even in code that is not type-checked.
 */
export function createLimits(overrides: Partial<Limits> = {}): MutableLimits {
  return Object.assign(Object.seal<MutableLimits>({ ...defaultLimits }), overrides);
}

/** `backlogMax`, and the limits whose defaults are derived from it. */
export function backlogLimits(instances: number): Partial<Limits> {
  return {
    backlogMax: instances,
    laggingAbove: instances,
    essentialBacklogMax: instances,
    drainBacklogMax: instances,
  };
}
