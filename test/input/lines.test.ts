import assert from "node:assert/strict";
import { test } from "node:test";
import { type Line, readLineBatches } from "../../lib/input/lines.ts";

/** The lines of text that comes in pieces of `size` bytes. */
async function read(bytes: Uint8Array, size: number): Promise<Line[]> {
  async function* pieces() {
    for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
  }
  const lines: Line[] = [];
  for await (const some of readLineBatches(pieces(), 1_024)) lines.push(...some);
  return lines;
}

/** Two concatenated files, each with a byte-order mark. */
const text = Buffer.from("\ufeffone\r\n\n \nzwölf\n\ufefffour\nlast");
const lines = [
  { number: 1, text: "one\r" },
  { number: 4, text: "zwölf" },
  { number: 5, text: "four" },
  { number: 6, text: "last" },
];

test("yields the same numbered lines for every chunk size", async () => {
  for (let size = 1; size <= text.length; size++)
    assert.deepEqual(await read(text, size), lines, `pieces of ${size} bytes`);
  assert.deepEqual(await read(Buffer.alloc(0), 1), []);
});

test("the first byte that is not text is named by its line and column", async () => {
  const wrong = Buffer.concat([text, Buffer.from("\nna\xefve\n", "latin1"), text]);
  for (let size = 1; size <= wrong.length; size++)
    await assert.rejects(read(wrong, size), /^InputError: line 7, column 3:/, `${size}`);
});
