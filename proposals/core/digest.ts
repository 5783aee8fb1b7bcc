/**
 * The digest of a replica's state: the sum modulo 2^128 of a hash of every (key, value, version,
 * lease) and of every lease.
 */
import { hash } from "node:crypto";
import { isEnded } from "../../protocol/leases.ts";
import type { KeyState, LeaseState } from "../../protocol/types.ts";

export const DIGEST_MODULUS = 1n << 128n;

/**
 * The hash of one key's state as a binary string, of which the digest uses the first 16 characters.
 * "" for a key without a record. A tombstone is hashed with its version. The lease is hashed in an
 * outer layer, so that keys without one hash as they did before leases.
 */
export function hashOfState(key: string, state: KeyState | null): string {
  if (state === null) return "";
  const { value, version, lease } = state;
  if (lease !== undefined)
    return hash("sha256", `${LEASED}${lease}${hashOfState(key, { value, version })}`, "binary");
  const text = Buffer.allocUnsafe(13 + key.length + (value?.length ?? 0));
  text.writeUInt32BE(key.length, 0);
  text.writeDoubleBE(version, 4);
  text[12] = value === null ? 0 : 1;
  // For a key of the usual length, this loop is faster than `write`.
  for (let i = 0; i < key.length; i++) text[13 + i] = key.charCodeAt(i);
  if (value !== null) text.set(value, 13 + key.length);
  return hash("sha256", text, "binary");
}

/** A key's text begins with the length of the key, which is never so large. */
const LEASED = "\xff\xff\xff\xffk";
const LEASE = "\xff\xff\xff\xffl";

/** The same for a lease. One that has ended counts as absent. */
export function hashOfLease(id: string, lease: LeaseState | null): string {
  if (lease === null || isEnded(lease)) return "";
  const attachments = lease.attachments === undefined ? "" : ` ${lease.attachments}`;
  return hash("sha256", `${LEASE}${id} ${lease.ttlMs} ${lease.renewals}${attachments}`, "binary");
}

/**
 * Four parts of 32 bits, the highest first. Each may exceed 32 bits or be negative until
 * `digestOfSum` combines them.
 */
export type DigestSum = [number, number, number, number];

export function addHash(sum: DigestSum, hashed: string, times: 1 | -1): void {
  if (hashed === "") return;
  for (let part = 0; part < 4; part++) {
    const at = part * 4;
    const high = hashed.charCodeAt(at) * 2 ** 24;
    const low =
      (hashed.charCodeAt(at + 1) << 16) |
      (hashed.charCodeAt(at + 2) << 8) |
      hashed.charCodeAt(at + 3);
    (sum[part] as number) += times * (high + low);
  }
}

const digestBytes = new DataView(new ArrayBuffer(16));

/** @returns the sum in [0, 2^128) */
export function digestOfSum(sum: DigestSum): bigint {
  if (sum.every((part) => part === 0)) return 0n;
  let carry = 0;
  for (let part = 3; part >= 0; part--) {
    const total = (sum[part] as number) + carry;
    // This stores the total modulo 2^32, also a negative one.
    digestBytes.setUint32(4 * part, total);
    carry = Math.floor(total / 2 ** 32);
  }
  return (digestBytes.getBigUint64(0) << 64n) | digestBytes.getBigUint64(8);
}
