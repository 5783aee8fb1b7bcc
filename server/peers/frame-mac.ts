/** The HMAC-SHA256 of frames. */
import { createHmac, type KeyObject, timingSafeEqual } from "node:crypto";

/** The HMAC is truncated to half its length (RFC 2104, section 5). */
export const MAC_BYTES = 16;

export type FrameMac = {
  /** Writes the MAC into the last bytes of the frame. */
  sign(frame: Buffer): void;
  /** Whether the frame ends with the MAC of its other bytes. */
  verify(frame: Buffer): boolean;
};

export function createFrameMac(key: KeyObject): FrameMac {
  const expected = Buffer.alloc(MAC_BYTES);
  // A binary string, since each new Buffer is a native allocation.
  const macOf = (frame: Buffer): string =>
    createHmac("sha256", key).update(frame.subarray(0, -MAC_BYTES)).digest("binary");
  return {
    sign: (frame) => void frame.write(macOf(frame), frame.length - MAC_BYTES, "binary"),
    verify(frame) {
      expected.write(macOf(frame), "binary");
      return timingSafeEqual(expected, frame.subarray(-MAC_BYTES));
    },
  };
}
