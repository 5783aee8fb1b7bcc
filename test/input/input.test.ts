/** Files as users save them are read, or refused with the position and cause, and never quoted. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";
import { parseJson } from "../../lib/input/json.ts";
import { nearestName, unknownName } from "../../lib/input/nearest-name.ts";
import { fc } from "../support/fast-check.ts";

const bytes = (...parts: (string | number[])[]) =>
  Buffer.concat(
    parts.map((part) => (typeof part === "string" ? Buffer.from(part) : Buffer.from(part))),
  );
const bigEndian = (text: string) => Buffer.from(text, "utf16le").swap16();

describe("text is decoded from", () => {
  const text = '{"name": "café 東京 \ufffd"}\r\n';
  const cases: [string, Uint8Array][] = [
    ["UTF-8", bytes(text)],
    ["UTF-8 with a BOM", bytes([0xef, 0xbb, 0xbf], text)],
    ["UTF-16 with a BOM", bytes([0xff, 0xfe], [...Buffer.from(text, "utf16le")])],
    ["UTF-16 without a BOM", Buffer.from(text, "utf16le")],
    ["UTF-16BE with a BOM", bytes([0xfe, 0xff], [...bigEndian(text)])],
    ["UTF-16BE without a BOM", bigEndian(text)],
  ];
  for (const [name, saved] of cases) test(name, () => assert.equal(decodeText(saved), text));
  test("an empty file", () => assert.equal(decodeText(bytes()), ""));
});

describe("invalid encodings are rejected, with their position if it is known", () => {
  const cases: [string, Uint8Array, RegExp][] = [
    [
      "a Windows code page",
      bytes('{\r\n"é": "caf', [0xe9], '"}'),
      /^line 2, column 10: it is not saved as UTF-8/,
    ],
    ["an invalid byte right after the BOM", bytes([0xef, 0xbb, 0xbf, 0xe9]), /^line 1, column 1: /],
    [
      "an invalid byte after a literal U+FFFD",
      bytes("\ufffd\ufffda\ufffd", [0xff], "\ufffd"),
      /^line 1, column 5: /,
    ],
    ["a truncated character at the end", bytes("東", [0xe6, 0x9d]), /^line 1, column 2: /],
    [
      "UTF-16 that lost a byte",
      bytes([0xff, 0xfe, 0x7b, 0, 0x7d]),
      /saved as UTF-16 and is corrupt/,
    ],
  ];
  for (const [name, saved, says] of cases)
    test(name, () =>
      assert.throws(
        () => decodeText(saved),
        (error: Error) => error instanceof InputError && says.test(error.message),
      ),
    );
});

describe("invalid JSON is reported with its position and cause", () => {
  const cases: [string, string, string][] = [
    [
      "a trailing comma in an object",
      '{\n  "a": [1, 2],\n}',
      'line 2, column 14: there is a comma too many: "}" follows',
    ],
    [
      "a trailing comma in an array",
      "[1,2, ]",
      'line 1, column 5: there is a comma too many: "]" follows',
    ],
    ["a comment", '{\r\n  // here\r\n  "a": 1}', "line 2, column 3: JSON has no comments"],
    [
      "a comment after an entry",
      '{"a": 1, # b\n"c": 2}',
      "line 1, column 10: JSON has no comments",
    ],
    ["curly quotes", "{“a”: 1}", 'line 1, column 2: these quotes are curly: write "'],
    [
      "a curly quote at the end",
      '{"a”: "b"}',
      'line 1, column 8: a quote before this is curly: write "',
    ],
    ["single quotes", "{'a': 1}", 'line 1, column 2: JSON has one kind of quotes: "'],
    ["a comment in front", "# here\n{}", "line 1, column 1: JSON has no comments"],
    ["YAML after a comment", "# here\n\n# there\nname: paris\n", "it looks like YAML"],
    [
      "a fence of Markdown",
      "```json\n{}\n```\n",
      "line 1, column 1: the fence around it (```) belongs to the page it was copied from",
    ],
    ["YAML", "name: paris\nredis: redis://127.0.0.1:6379\n", "it looks like YAML"],
    ["a name without quotes", "{a: 1}", 'line 1, column 2: a name in "…" must stand here'],
    ["a missing comma", '{"a": 1\n"b": 2}', 'line 2, column 1: a comma or "}" is missing'],
    ["a missing colon", '{"a" 1}', "line 1, column 6: a colon is missing"],
    [
      "a truncated file",
      '{"a": [1',
      "line 1, column 9: it ends too early: something that was opened is not closed",
    ],
    [
      "an unterminated string",
      '{"a": "b\n}',
      "line 1, column 7: the quote that is opened here is not closed in its line",
    ],
    [
      "a backslash",
      '{"a": "C:\\epoxy"}',
      "line 1, column 10: a backslash within quotes is written \\\\",
    ],
    ["a tab in a text", '{"a": "\t"}', "line 1, column 8: a tab within quotes is written \\t"],
    [
      "a non-breaking space",
      '{"a":\u00a01}',
      "line 1, column 6: there is an invisible character here that is not a plain space",
    ],
    ["a second top-level value", "{} {}", "line 1, column 4: there is more text after the end"],
    [
      "Python's True",
      '{"a": True}',
      'line 1, column 7: a value must stand here: text in "…", a number, true, false, null, {…} or […]',
    ],
    [
      "a number with a unit",
      '{"a": 10s}',
      'line 1, column 7: a value must stand here: text in "…", a number, true, false, null, {…} or […]',
    ],
    ["a comment right after a literal", "[true# b\n]", "line 1, column 6: JSON has no comments"],
    ["a block comment", "[1 /* b */]", "line 1, column 4: JSON has no comments"],
    ["nothing", " \n", "it is empty"],
  ];
  for (const [name, text, says] of cases)
    test(name, () =>
      assert.throws(() => parseJson(text), new InputError(`it is not JSON: ${says}`)),
    );

  test("every syntax error has its position, and valid input is read", () => {
    const piece = fc.constantFrom(
      ...'{}[],:"\\ \n0.-e'.split(""),
      "1",
      "true",
      '"a"',
      "é",
      "\\n",
      "/",
      "\u00a0",
    );
    fc.assert(
      fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
        const text = pieces.join("");
        let expected: unknown;
        try {
          expected = JSON.parse(text);
        } catch {
          assert.throws(
            () => parseJson(text),
            /it is not JSON: (line \d+, column \d+: .|it is empty|it looks like YAML)/,
          );
          return;
        }
        assert.deepEqual(parseJson(text), expected);
      }),
      { numRuns: 2_000, seed: 1 },
    );
  });

  test("deep nesting does not overflow the stack", () => {
    assert.throws(() => parseJson("[".repeat(500)), /ends too early/);
    for (const opening of ["[", '{"a":'])
      assert.throws(() => parseJson(opening.repeat(200_000)), /beyond 500 levels of nesting/);
    assert.ok(Array.isArray(parseJson("[".repeat(2_000) + "]".repeat(2_000))));
  });
});

test("suggests the closest known name, or none if all are too different", () => {
  const known = [
    "REDIS",
    "API_URL",
    "API_LISTEN",
    "PEER_SECRET",
    "PEER_SECRET_PREVIOUS",
    "NAME",
    "logLevel",
  ];
  const cases: [string, string | null][] = [
    ["REDIS_URL", "REDIS"],
    ["LISTEN", "API_LISTEN"],
    ["PEER_SECRET_PREV", "PEER_SECRET_PREVIOUS"],
    ["PEER_SERCET", "PEER_SECRET"],
    ["naem", "NAME"],
    ["loglevel", "logLevel"],
    ["FOO", null],
    [`${"x".repeat(100_000)}REDIS`, null],
    ["", null],
  ];
  for (const [given, near] of cases) assert.equal(nearestName(given, known), near, given);
});

test("escapes and truncates an unknown name in the message", () => {
  assert.equal(
    unknownName("raed", ["keys", "read"]),
    '"raed" (did you mean read?); known: keys, read',
  );
  assert.equal(unknownName("\x1b[2J", []), '"\\u001b[2J"; known: none');
  assert.equal(unknownName("x".repeat(1_000_000), ["read"]), `"${"x".repeat(64)}"; known: read`);
});
