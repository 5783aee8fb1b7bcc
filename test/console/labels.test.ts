/** How the console shows keys and values on one line. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hasHiddenCharacters, labelOf, lineOf } from "../../console/core/bytes.ts";

test("names that would look the same get different labels", () => {
  const labels = [
    ["host ", "host\\x20"],
    [" a /b  c", "\\x20a\\x20/b\\x20\\x20c"],
    ["host\u00a0", "host\\u00a0"],
    [{ base64: btoa("host\xa0") }, "host\\xa0"],
    ["ho\u00adst\u2060\u3164\ufe0f", "ho\\u00adst\\u2060\\u3164\\ufe0f"],
    ["host\u{e0041}", "host\\u{e0041}"],
    ["cafe\u0301", "cafe\\u0301"],
    ["host\\x20", "host\\x5cx20"],
  ] as const;
  for (const [name, label] of labels) assert.equal(labelOf(name), label);
});

test("ordinary names and the text of values are shown as they are", () => {
  for (const name of ["my app/caf\u00e9", "C:\\users\\ana", "हिन्दी/設定/🙂"])
    assert.deepEqual([labelOf(name), hasHiddenCharacters(name)], [name, false]);
  const prose = "  prix\u00a0: \u2764\ufe0f \\n ";
  assert.equal(lineOf(prose), prose);
});
