import { type Call, unlessRefused } from "./durability.ts";
import { parseMemory } from "./info.ts";

/** Hysteresis: Redis counts as full until it is below this fraction of maxmemory. Otherwise the state would flap with each freed buffer. */
const ENDS_BELOW = 0.98;

/**
 * Creates a repeatable check of whether Redis refuses writes because it is at its maxmemory. It is still durable and serves reads then, so
 * this does not suspend voting (`createDurabilityCheck` finds what does).
 *
 * @returns the check. It returns "what is wrong: what to do", or null. @throws EpoxyError notReady
 */
export function createMaxmemoryCheck(): (call: Call) => Promise<string | null> {
  let isFull = false;
  return async (call) => {
    const { used, max } = parseMemory(`${await unlessRefused(call("INFO", "memory"))}`);
    isFull = max > 0 && used > (isFull ? max * ENDS_BELOW : max);
    if (!isFull) return null;
    return `Redis is at its maxmemory (${max} bytes) and refuses every write: raise it with 'CONFIG SET maxmemory SIZE' and in its configuration file.`;
  };
}
