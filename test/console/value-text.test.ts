/** The forms in which the console shows and edits a value. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  formatJson,
  fromEditable,
  hexDump,
  lineBreakOf,
  toEditable,
} from "../../console/screens/key/value-text.ts";

test("formatting JSON changes only white space", () => {
  assert.equal(
    formatJson('{"a":12345678901234567890,"a":1.0E2,"\\u0041":" ,{\\"]:"}\r\n'),
    '{\r\n  "a": 12345678901234567890,\r\n  "a": 1.0E2,\r\n  "\\u0041": " ,{\\"]:"\r\n}\r\n',
  );
  const nested = { a: [], b: {}, c: [[1, null], { d: [{}] }], e: "\u00a0\u2028" };
  assert.equal(formatJson(JSON.stringify(nested, null, 7)), JSON.stringify(nested, null, 2));
  const long = `"${"\\n".repeat(500_000)}"`;
  assert.equal(formatJson(long), long);
  for (const text of ["", "{", "{a:1}", "[".repeat(100_000) + "]".repeat(100_000)])
    assert.equal(formatJson(text), null);
});

test("the editor's line separator is CRLF only if all lines have it", () => {
  assert.deepEqual(["", "a\r\nb\rc\r\n", "a\r\nb\n", "a\r"].map(lineBreakOf), [
    "\n",
    "\r\n",
    "\n",
    "\n",
  ]);
});

test("hex keeps every byte, and an invalid draft is refused", () => {
  const all = {
    base64: Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)).toString("base64"),
  };
  for (const value of [all, "", "\ufeffé\r"])
    assert.deepEqual(fromEditable(toEditable(value, "hex"), "hex"), value);
  for (const hex of ["00\n0", "00\n0 0", "00\n0x41", "00\ngg"])
    assert.throws(() => fromEditable(hex, "hex"), /line 2/);
  assert.throws(() => toEditable(all, "text"), /not UTF-8/);
  assert.throws(() => fromEditable("\ud83d", "text"), /surrogate/);
  assert.throws(() => fromEditable("é".repeat(512 * 1024 + 1), "text"), /1048578 bytes/);
  assert.match(hexDump(Buffer.from("0123456789abcdef\n<")), /\n000010 {2}0a 3c +\.<$/);
});
