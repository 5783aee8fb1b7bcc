/** How much of the change stream a store keeps (store/README.md, "The change stream"). */

/**
 * By default the stream is not trimmed by age, so without this bound the rewrites of one key would
 * fill a small store for good.
 */
const CAPACITY_SHARE = 1 / 2;

/**
 * A lower bound or a maximum age takes effect by this many bytes in each batch. Deleting a million
 * entries at once could exceed the command timeout.
 */
export const TRIM_STEP_BYTES = 16 * 1024 * 1024;

export function changesBoundBytes(changesBytesMax: number, capacityBytes: number | null): number {
  return Math.min(changesBytesMax, Math.ceil(CAPACITY_SHARE * (capacityBytes ?? Infinity)));
}
