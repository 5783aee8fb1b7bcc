/**
 * Executes each idempotency key at most once. Only timestamps and closed buckets decide, never a
 * local clock (spec/KEYS.md).
 */
import { BUCKETS_PER_HOUR, bucketName, timestampHour } from "./conflict.ts";
import type { Change, Idempotency, IdempotencyRecord, View } from "./types.ts";

/**
 * A plain key's record of hour H matches retries up to hour H + 25: 24 hours for retries, and one
 * more because hours are rounded down.
 */
const RECORD_HOURS = 25;

/**
 * The hour that this key names, as `HOUR`, a tab and the rest (KEYS 9). Null for a plain key, which
 * has no tab.
 */
export function hourOfKey(key: string): number | null {
  const tab = key.indexOf("\t");
  return tab === -1 ? null : Number(key.slice(0, tab));
}

/**
 * The last hour in which a record under this key matches retries. A key that names its hour is
 * always timestamped in that hour.
 */
export function lastHour(key: string, { stampMs }: Pick<IdempotencyRecord, "stampMs">): number {
  return timestampHour(stampMs) + (hourOfKey(key) === null ? RECORD_HOURS : 0);
}

export type IdempotencyLookup =
  /**
   * There was no earlier entry with this key. The caller executes the entry, then writes the
   * idempotency record.
   */
  | { readonly kind: "first" }
  | { readonly kind: "repeat"; readonly record: IdempotencyRecord }
  | { readonly kind: "reused" }
  | { readonly kind: "expired" };

/**
 * Whether an entry with this idempotency key may be executed. The bucket is checked first: once the
 * buckets of all entries that a record matches are closed, another replica may already have deleted
 * the record, and both must reach the same result.
 *
 * @param bucket the bucket of the instance that has the entry
 */
export function lookUpIdempotency(
  view: View,
  { key, fingerprint, stampMs }: Idempotency,
  bucket: number,
): IdempotencyLookup {
  const hour = timestampHour(stampMs);
  if (view.get("bucket", bucketName(hour, bucket)) !== null) return { kind: "expired" };
  const record = view.get("idempotency", key);
  if (record === null || hour > lastHour(key, record)) return { kind: "first" };
  return record.fingerprint === fingerprint ? { kind: "repeat", record } : { kind: "reused" };
}

/**
 * Whether this idempotency record may be deleted: closed buckets refuse every entry that it could
 * match.
 *
 * @param firstHour no entry has an earlier timestamp, or ever will
 */
export function mayDropRecord(
  view: View,
  key: string,
  { record, firstHour }: { readonly record: IdempotencyRecord; readonly firstHour: number },
): boolean {
  for (let hour = lastHour(key, record); hour >= firstHour; hour--) {
    for (let bucket = 0; bucket < BUCKETS_PER_HOUR; bucket++)
      if (view.get("bucket", bucketName(hour, bucket)) === null) return false;
  }
  return true;
}

/** The hour that a change closes. Null if it closes none. */
export function closedHourOf({ writes }: Change): number | null {
  const bucket = writes.findLast(({ kind }) => kind === "bucket");
  return bucket === undefined ? null : Number(bucket.id.split(".")[0]);
}
