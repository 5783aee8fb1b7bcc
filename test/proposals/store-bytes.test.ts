/** Data written by older builds must be readable, and digests comparable with theirs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 } from "node:zlib";
import { fingerprintOf } from "../../proposals/idempotency/fingerprint.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { put, putAll } from "./store-harness.ts";

const codec = createChecksumCodec({ limits: defaultLimits, formats: defaultFormats });

test("a record's stored encoding is stable", () => {
  const record = { value: new Uint8Array([1, 2, 255]), version: 7 };
  const bytes = codec.encode({ kind: "value", name: "v:\xffkey", tag: "twelve bytes" }, record);
  assert.equal(
    Buffer.from(bytes).toString("hex"),
    "7477656c7665206279746573e15f60d80101030102ff07",
  );
});

test("the digest of a known state is stable", async () => {
  const storage = createMemoryDisk();
  const store = openMemoryStore({ disk: storage, processId: "p" });
  await store.transact(putAll(put("\xffkey", "before", 6), put("gone", "soon", 1)));
  await store.transact(putAll(put("\xffkey", "now", 7), put("gone", null, 2)));
  assert.equal(storage.digest.toString(16), "a968f9d910a4f86a596f5e89ed958421");
});

test("the checksum of a record of any length is zlib's CRC-32 of its name and body", () => {
  for (let length = 0; length < 300; length++) {
    const record = { value: Uint8Array.from({ length }, (_, i) => 255 - i), version: 7 };
    const bytes = Buffer.from(
      codec.encode({ kind: "value", name: "v:\xffkey", tag: "twelve bytes" }, record),
    );
    assert.equal(
      bytes.readUInt32BE(12),
      crc32(Buffer.concat([Buffer.from("v:\xffkey", "latin1"), bytes.subarray(16)])),
      `${length} bytes`,
    );
  }
});

test("the request fingerprint in idempotency records is stable", () => {
  const key = (text: string) => text as Key;
  const fingerprint = fingerprintOf([
    { kind: "set", key: key("\xffkey"), value: new Uint8Array([1, 255]) },
    {
      kind: "txn",
      checks: [{ key: key("a"), expect: { kind: "oneOf", values: [null, new Uint8Array(0)] } }],
      commands: [
        { kind: "add", key: key("c"), delta: -3n },
        { kind: "delete", key: key("d") },
      ],
    },
  ]);
  assert.equal(fingerprint, "b08ce0baee91b0065e1e0c036493a012f35cecf2ca21e995631a8f1b41f96061");
});
