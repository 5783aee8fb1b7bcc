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
    ["UTF-16BE with a BOM", bytes([0xfe, 0xff], [...bigEndian(text)])],
  ];
  for (const [name, saved] of cases) test(name, () => assert.equal(decodeText(saved), text));
  test("an empty file", () => assert.equal(decodeText(bytes()), ""));
});

describe("invalid encodings are rejected, with their position", () => {
  const cases: [string, Uint8Array, RegExp][] = [
    ["a wrong byte after a replacement character", bytes("\ufffd\n", [0xe9]), /^line 2, column 1:/],
    [
      "a Windows code page",
      bytes('{\r\n"é": "caf', [0xe9], '"}'),
      /^line 2, column 10: it is not saved as UTF-8/,
    ],
    ["an invalid byte right after the BOM", bytes([0xef, 0xbb, 0xbf, 0xe9]), /^line 1, column 1: /],
    ["UTF-16 without a BOM", Buffer.from("secret", "utf16le"), /^line 1, column 2: /],
    ["UTF-16BE without a BOM", bigEndian("secret"), /^line 1, column 1: /],
    ["UTF-32", bytes([0xff, 0xfe, 0, 0, 0x7b, 0, 0, 0]), /^line 1, column 1: /],
    ["a truncated character at the end", bytes("東", [0xe6, 0x9d]), /^line 1, column 2: /],
    ["UTF-16 that lost a byte", bytes([0xff, 0xfe, 0x7b, 0, 0x7d]), /^line 1, column 2: /],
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
    ["a trailing comma", '{\n  "a": [1, 2],\n}', "line 3, column 1: property name expected"],
    ["a comment", '{\r\n  // here\r\n  "a": 1}', "line 2, column 3: invalid comment token"],
    ["curly quotes", "{“a”: 1}", "line 1, column 2: invalid symbol"],
    ["a missing comma", '{"a": 1\n"b": 2}', "line 2, column 1: comma expected"],
    ["a truncated file", '{"a": [1', "line 1, column 9: close bracket expected"],
    ["a backslash", '{"a": "C:\\epoxy"}', "line 1, column 7: invalid escape character"],
    ["a second top-level value", "{} {}", "line 1, column 4: end of file expected"],
    ["nothing", " \n", "line 2, column 1: value expected"],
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
          assert.throws(() => parseJson(text), /it is not JSON: line \d+, column \d+: ./);
          return;
        }
        assert.deepEqual(parseJson(text), expected);
      }),
      { numRuns: 2_000, seed: 1 },
    );
  });

  test("deep nesting does not overflow the stack", () => {
    assert.throws(() => parseJson("[".repeat(500)), /close bracket expected/);
    for (const opening of ["[", '{"a":'])
      assert.throws(() => parseJson(opening.repeat(200_000)), /too large to locate the error/);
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
