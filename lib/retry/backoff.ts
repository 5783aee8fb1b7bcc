/**
 * Exponential backoff, for the servers, the command and the client. Each caller names its policy
 * beside the code that retries. Workflows compute their own delays, because a change here must not
 * affect the replay of their histories.
 */

/** The delay starts at `firstMs`, and doubles with each attempt up to `maxMs`. */
type Growth = { readonly firstMs: number; readonly maxMs: number };

export type Backoff = Growth & { readonly jitter?: never };

/** Jitter keeps callers that failed together from retrying together. */
export type JitteredBackoff = Growth & { readonly jitter: keyof typeof JITTER };

/** The range of the random factor. It applies after `maxMs`, so capped delays are spread too. */
const JITTER = {
  full: { low: 0, high: 1 },
  equal: { low: 0.5, high: 1 },
  centered: { low: 0.5, high: 1.5 },
} as const;

/**
 * The delay after a failed attempt.
 * @param attempt counts from 0
 * @param random in [0, 1). The caller draws it, so that a simulation replays from its seed
 */
export function backoffMs(policy: Backoff, attempt: number): number;
export function backoffMs(policy: JitteredBackoff, attempt: number, random: number): number;
export function backoffMs(policy: Backoff | JitteredBackoff, attempt: number, random = 0): number {
  const delayMs = Math.min(policy.firstMs * 2 ** attempt, policy.maxMs);
  if (policy.jitter === undefined) return delayMs;
  const { low, high } = JITTER[policy.jitter];
  return delayMs * (low + (high - low) * random);
}
