/**
 * Adaptive page sizes for records of unknown size. One large read takes memory and delays other
 * commands on the connection.
 */

import { outcomeBytes } from "../../protocol/results.ts";
import type { Change, Write } from "../../protocol/types.ts";
import { previousWeight } from "../../protocol/wire/weight.ts";

/** For the first read, before any size is known. */
export const FIRST_PAGE_SIZE = 8;
const PAGE_SIZE_MAX = 50;

/**
 * The number of records to read next so that they take about `bytes`, if they are as large as the
 * last ones.
 */
export function nextPageSize(
  sizes: readonly number[],
  bytes: number,
  most = PAGE_SIZE_MAX,
): number {
  const average = (1 + sumOf(sizes)) / Math.max(1, sizes.length);
  return Math.max(1, Math.min(most, Math.floor(bytes / average)));
}

export function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, size) => sum + size, 0);
}

/**
 * Includes the previous values: every reader of a change loads them, whether it needs them or not.
 */
export function changeBytes(change: Change): number {
  return sumOf(change.writes.map(recordBytesMax)) + previousWeight(change);
}

/** The most bytes that one record of the replicated state takes in a message. */
export function recordBytesMax(write: Write): number {
  const bytes = 64 + write.id.length;
  if (write.kind === "value") return bytes + (write.record?.value?.byteLength ?? 0);
  if (write.kind === "idempotency" && write.record !== null)
    return bytes + outcomeBytes(write.record.outcome);
  return bytes;
}

/**
 * How many records are read at once. `least` of the largest values still fit into memory; `most`
 * are read while the records are small.
 */
export const READ_TOGETHER = { least: 32, most: 128 };

/**
 * How many records (or changes) of a page to read next, when the first `read` of them had `bytes`.
 * They are small if the larger number of them would have less than `bytesMax`.
 */
export function countTogether(read: number, bytes: number, bytesMax: number): number {
  const areSmall = read > 0 && (bytes / read) * READ_TOGETHER.most < bytesMax;
  return areSmall ? READ_TOGETHER.most : READ_TOGETHER.least;
}

/** A write shares the store's connection with 32 pages of lists, and waits for one read of each. */
export const LIST_READ_BYTES = 128 * 1024;
const NAMES_TOGETHER_MAX = 1_024;

/** How many names to read from the index after these. */
export function namesTogether(names: readonly string[]): number {
  return nextPageSize(
    names.map(({ length }) => length),
    LIST_READ_BYTES,
    NAMES_TOGETHER_MAX,
  );
}
