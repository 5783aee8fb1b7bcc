import type { Limits } from "../../protocol/limits.ts";
import type { MutableLimits } from "../../sim/limits.ts";

/**
 * Changes the limits of a running cluster for a part of a test.
 * @returns a function that restores them
 */
export function overrideLimits(limits: MutableLimits, overrides: Partial<Limits>): () => void {
  const before = { ...limits };
  Object.assign(limits, overrides);
  return () => void Object.assign(limits, before);
}
