import { accessesConflict, footprints } from "../../protocol/conflict.ts";
import type { Payload } from "../../protocol/types.ts";

/**
 * Whether two payloads conflict, computed without the index that production uses. The relation is
 * symmetric.
 */
export function payloadsConflict(a: Payload, b: Payload): boolean {
  const touched = footprints(b);
  for (const [footprint, access] of footprints(a)) {
    const other = touched.get(footprint);
    if (other !== undefined && accessesConflict(access, other)) return true;
  }
  return false;
}
