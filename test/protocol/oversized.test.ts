/** Messages that no replica sends are refused before the work that they would cause. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sha256 } from "../../proposals/core/hash.ts";
import { genesisLink, verifyLinks } from "../../protocol/chain.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { bounds } from "../../protocol/wire/bounds.ts";
import { decodeRequest } from "../../protocol/wire/versioned.ts";

test("a link whose members would not fit into their key is refused without being hashed", (t) => {
  const verify = (nameLength: number) => {
    const members = {
      coordinator: 1,
      nextId: 2,
      removed: [],
      members: [{ id: 1, name: "n".repeat(nameLength) }],
    };
    const hash = t.mock.fn(sha256);
    return [
      verifyLinks([], [genesisLink({ voter: 1, members, format: 1 }, sha256)], hash, defaultFormats)
        .kind,
      hash.mock.callCount(),
    ];
  };
  assert.deepEqual(verify(fixedLimits.valueBytesMax - 100), ["ok", 1]);
  assert.deepEqual(verify(fixedLimits.valueBytesMax), ["bad", 0]);
});

test("a payload has room for a full batch and its version floor, but not for thousands of entries", () => {
  assert.ok(bounds.Entries >= defaultLimits.batchEntriesMax + 1);
  const preAcceptUpToEntries = "000000000000010001010100";
  const length16384 = "808001";
  const bytes = Buffer.from(preAcceptUpToEntries + length16384 + "0000".repeat(16_384), "hex");
  assert.throws(() => decodeRequest(2, bytes), /the list is too long/);
});
