/**
 * Maps replicated records and changes of version 1 to the latest types, and back. Stored records of
 * format 1 have the same form.
 */
import { assert, InvariantViolation, unreachable } from "../assert.ts";
import { bucketName } from "../conflict.ts";
import { MalformedError } from "../errors.ts";
import type { Change, Key, KeyState, LeaseId, LeaseState, Write } from "../types.ts";
import type * as v1 from "./generated/v2.ts";
import { isBucket } from "./v1-values.ts";

/**
 * The state of a key that belongs to a lease, which older formats of the cluster do not have; null
 * for any other key.
 */
export function asLeased({ value, version, lease }: KeyState): v1.LeasedKeyState | null {
  return value === null || lease === undefined ? null : { value, version, lease };
}

/**
 * The state of a key with a `note` field, which cluster formats before 5 do not have. Null for any
 * other key.
 */
export function asNoted({ value, version, note }: KeyState): v1.NotedKeyState | null {
  return note === undefined ? null : { value, version, note };
}

/** Whether the lease counts its attachments, which none does before cluster format 8. */
export function isCounting(lease: LeaseState | null): lease is v1.CountingLeaseState {
  return lease?.attachments !== undefined;
}

export function writeFromWire(write: v1.StateWrite): Write {
  switch (write.tag) {
    case "ValueWrite":
      return { kind: "value", id: write.val.key, record: write.val.state };
    case "RowWrite":
      return { kind: "idempotency", id: write.val.key, record: write.val.row };
    case "BucketWrite": {
      const { hour, bucket, closed } = write.val;
      if (!isBucket(bucket)) throw new MalformedError("bucket out of range");
      return { kind: "bucket", id: bucketName(hour, bucket), record: closed ? { closed } : null };
    }
    case "LeasedValueWrite":
      return { kind: "value", id: write.val.key, record: write.val.state };
    case "NotedValueWrite":
      return { kind: "value", id: write.val.key, record: write.val.state };
    case "LeaseWrite":
    case "CountingLeaseWrite":
      return { kind: "lease", id: write.val.lease, record: write.val.state };
    default:
      return unreachable(write);
  }
}

export function writeToWire(write: Write): v1.StateWrite {
  switch (write.kind) {
    case "value": {
      const key = write.id as Key;
      const leased = write.record === null ? null : asLeased(write.record);
      const noted = write.record === null ? null : asNoted(write.record);
      if (noted !== null) return { tag: "NotedValueWrite", val: { key, state: noted } };
      return leased === null
        ? { tag: "ValueWrite", val: { key, state: write.record } }
        : { tag: "LeasedValueWrite", val: { key, state: leased } };
    }
    case "lease":
      if (isCounting(write.record))
        return {
          tag: "CountingLeaseWrite",
          val: { lease: write.id as LeaseId, state: write.record },
        };
      return { tag: "LeaseWrite", val: { lease: write.id as LeaseId, state: write.record } };
    case "idempotency":
      return { tag: "RowWrite", val: { key: write.id, row: write.record } };
    case "bucket": {
      const [hour, bucket] = write.id.split(".").map(Number) as [number, number];
      assert(
        bucketName(hour, bucket) === write.id && isBucket(bucket),
        "encode: not the id of a bucket",
      );
      return { tag: "BucketWrite", val: { hour, bucket, closed: write.record !== null } };
    }
    default:
      throw new InvariantViolation("encode: not a replicated record");
  }
}

export function changeFromWire({ instance, writes }: v1.Change): Change {
  return { instance, writes: writes.map(writeFromWire) };
}

export function changeToWire({ instance, writes }: Change): v1.Change {
  return { instance, writes: writes.map(writeToWire) };
}
