/**
 * The HMAC-SHA256 of frames. `createHmac` derives the padded keys and creates a native object for
 * each message, which costs more than hashing a short one. So short frames take the two hashes of
 * RFC 2104 directly, with the padded keys of their connection.
 */
import { createHmac, hash, type KeyObject, timingSafeEqual } from "node:crypto";

/** The HMAC is truncated to half its length (RFC 2104, section 5). */
export const MAC_BYTES = 16;

const BLOCK_BYTES = 64;
const HASH_BYTES = 32;
const INNER_PAD = 0x36;
const OUTER_PAD = 0x5c;
/** A longer frame is not copied. */
const SHORT_BYTES_MAX = 4_096;

export type FrameMac = {
  /** Writes the MAC into the last bytes of the frame. */
  sign(frame: Buffer): void;
  /** Whether the frame ends with the MAC of its other bytes. */
  verify(frame: Buffer): boolean;
};

export function createFrameMac(key: KeyObject): FrameMac {
  const secret = key.export();
  const block = secret.length > BLOCK_BYTES ? hash("sha256", secret, "buffer") : secret;
  const inner = Buffer.alloc(BLOCK_BYTES + SHORT_BYTES_MAX);
  const outer = Buffer.alloc(BLOCK_BYTES + HASH_BYTES);
  const expected = Buffer.alloc(MAC_BYTES);
  for (let i = 0; i < BLOCK_BYTES; i++)
    [inner[i], outer[i]] = [(block[i] ?? 0) ^ INNER_PAD, (block[i] ?? 0) ^ OUTER_PAD];

  /** Hashes are binary strings, since each new Buffer is a native allocation. */
  function macOf(frame: Buffer): string {
    const length = frame.length - MAC_BYTES;
    if (length > SHORT_BYTES_MAX)
      return createHmac("sha256", key).update(frame.subarray(0, length)).digest("binary");
    frame.copy(inner, BLOCK_BYTES, 0, length);
    outer.write(
      hash("sha256", inner.subarray(0, BLOCK_BYTES + length), "binary"),
      BLOCK_BYTES,
      "binary",
    );
    return hash("sha256", outer, "binary");
  }

  return {
    sign: (frame) => void frame.write(macOf(frame), frame.length - MAC_BYTES, "binary"),
    verify(frame) {
      expected.write(macOf(frame), "binary");
      return timingSafeEqual(expected, frame.subarray(frame.length - MAC_BYTES));
    },
  };
}
