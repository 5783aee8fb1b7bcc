/** JWTs that expire within a test. */

const CLOCK_SKEW_S = 60;

/** The claim of a token that servers accept for at least `ms`, and at most a second longer. */
export function acceptedFor(ms: number, nowMs = Date.now()): { exp: number } {
  return { exp: Math.ceil((nowMs + ms) / 1_000) - CLOCK_SKEW_S };
}
