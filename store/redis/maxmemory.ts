import type { Quota } from "../backend.ts";
import { FULL_ABOVE_SHARE, FULL_REMEDY } from "../reserve.ts";
import { type Call, unlessRefused } from "./durability.ts";
import { parseMemory } from "./info.ts";

/** Room for the proposals in flight when a small Redis becomes full. */
const RESERVE_BYTES_MIN = 8 * 1024 * 1024;

export async function readQuota(call: Call): Promise<Quota> {
  const { used, max } = parseMemory(`${await call("INFO", "memory")}`);
  return {
    usedBytes: used,
    limitBytes: max > 0 ? max : Infinity,
    reserveBytesMin: RESERVE_BYTES_MIN,
  };
}

/**
 * Creates a repeatable check of whether Redis refuses writes because it is at its maxmemory. It is
 * still durable and serves reads then, so this does not suspend voting (`createDurabilityCheck`
 * finds what does).
 *
 * @returns the check. It returns "what is wrong: what to do", or null. @throws EpoxyError notReady
 */
export function createMaxmemoryCheck(): (call: Call) => Promise<string | null> {
  let isFull = false;
  return async (call) => {
    const { used, max } = parseMemory(`${await unlessRefused(call("INFO", "memory"))}`);
    isFull = max > 0 && used > (isFull ? max * FULL_ABOVE_SHARE : max);
    if (!isFull) return null;
    return `Redis is at its maxmemory (${max} ${max === 1 ? "byte" : "bytes"}) and refuses new writes: ${FULL_REMEDY}.`;
  };
}
