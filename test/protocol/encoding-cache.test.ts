/** A payload is encoded once. The cache must change no byte, and must stay within its bound. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { blankInstance } from "../../protocol/instance.ts";
import type { PeerRequestOf } from "../../protocol/messages.ts";
import type { Key, Payload } from "../../protocol/types.ts";
import {
  CACHED_BYTES_MAX,
  CACHED_BYTES_MIN,
  cachedEncoding,
  GENERATION_BYTES,
} from "../../protocol/wire/encoding-cache.ts";
import { encodeRecord } from "../../protocol/wire/records.ts";
import { encodePayload } from "../../protocol/wire/v1-values.ts";
import { decodeRequest, encodeRequest } from "../../protocol/wire/versioned.ts";
import { anyPayload } from "../support/arbitraries.ts";
import { fc } from "../support/fast-check.ts";
import { requestExamples, requestHeader } from "../support/wire-examples.ts";

const { preAccept } = requestExamples;

function payloadOf(valueBytes: number): Payload {
  const value = Uint8Array.from({ length: valueBytes }, (_, i) => i % 251);
  return {
    seq: 1,
    entries: [{ commands: [{ kind: "set", key: "k" as Key, value }], idempotency: null }],
  };
}

const messageOf = (payload: Payload) =>
  encodeRequest(2, { header: requestHeader, requests: [{ ...preAccept, payload }] });
const payloadIn = (message: Uint8Array) =>
  (decodeRequest(2, message).requests[0] as PeerRequestOf<"preAccept">).payload;
const recordOf = (payload: Payload) =>
  encodeRecord("instance", { ...blankInstance(preAccept.epoch, preAccept.id), value: payload });

test("the cached bytes of a payload are those of a fresh encoding, in messages and in records", () => {
  fc.assert(
    fc.property(anyPayload, ({ seq, entries }) => {
      const payload = { seq, entries: [...entries, ...payloadOf(CACHED_BYTES_MIN).entries] };
      const decoded = payloadIn(messageOf(payload));
      const stored = structuredClone(payload);
      recordOf(stored);
      for (const cached of [payload, decoded, stored]) {
        assert.notEqual(cachedEncoding(cached), undefined);
        for (const encode of [messageOf, recordOf, encodePayload])
          assert.deepEqual(encode(cached), encode(structuredClone(payload)));
      }
    }),
  );
});

test("a payload is cached whole if its encoding moves to a larger buffer", () => {
  // The first is longer than a shared buffer, and the others begin at different offsets in one.
  for (const valueBytes of [100_000, 30_000, 30_000, 30_000]) {
    const payload = payloadOf(valueBytes);
    messageOf(payload);
    assert.notEqual(cachedEncoding(payload), undefined);
    assert.deepEqual(payloadIn(messageOf(payload)), payload);
  }
});

test("a decoded payload keeps a copy of its own bytes, and not the network buffer", () => {
  const payload = payloadOf(1_000);
  const message = Buffer.from(messageOf(payload));
  const cached = cachedEncoding(payloadIn(message));
  message.fill(0);
  assert.deepEqual(cached, encodePayload(payload));
  assert.equal(cached?.buffer.byteLength, cached?.length);
});

test("very short and very long payloads are not cached", () => {
  for (const payload of [payloadOf(1), payloadOf(CACHED_BYTES_MAX)]) {
    assert.deepEqual(
      [cachedEncoding(payloadIn(messageOf(payload))), cachedEncoding(payload)],
      [undefined, undefined],
    );
  }
});

test("payloads that stay in memory keep at most two generations of bytes", () => {
  const { entries } = payloadOf(100_000);
  const payloads = Array.from({ length: 100 }, (_, seq) => ({ seq, entries }));
  for (const payload of payloads) messageOf(payload);
  const kept = payloads.reduce((sum, payload) => sum + (cachedEncoding(payload)?.length ?? 0), 0);
  assert.ok(kept > GENERATION_BYTES / 2 && kept <= 2 * GENERATION_BYTES, `${kept} bytes`);
});
