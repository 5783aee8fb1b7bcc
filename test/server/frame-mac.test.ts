/** The MAC of a frame is the standard HMAC-SHA256. */
import assert from "node:assert/strict";
import { createHmac, createSecretKey } from "node:crypto";
import { test } from "node:test";
import { createFrameMac, MAC_BYTES } from "../../server/peers/frame-mac.ts";

const bytesOf = (length: number) =>
  Buffer.from(Array.from({ length }, (_, i) => (i * 131 + length) & 255));

for (const keyBytes of [1, 32, 64, 65]) {
  test(`a key of ${keyBytes} bytes signs short and long frames as HMAC-SHA256 does, and a changed bit is noticed`, () => {
    const key = createSecretKey(bytesOf(keyBytes));
    const mac = createFrameMac(key);
    for (const length of [70_000, 12]) {
      const frame = Buffer.concat([bytesOf(length), Buffer.alloc(MAC_BYTES)]);
      mac.sign(frame);
      const standard = createHmac("sha256", key)
        .update(bytesOf(length))
        .digest()
        .subarray(0, MAC_BYTES);
      assert.deepEqual(frame, Buffer.concat([bytesOf(length), standard]));
      assert.ok(mac.verify(frame));
      for (const at of [0, length - 1, length, frame.length - 1]) {
        const changed = Buffer.from(frame);
        changed[at] ^= 0x80;
        assert.ok(!mac.verify(changed), `byte ${at} of ${frame.length}`);
      }
    }
  });
}
