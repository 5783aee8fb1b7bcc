import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { parseMember, parseMemberUrl } from "../../protocol/parse-member.ts";

const peerUrl = "http://10.0.0.4:7111";
const apiUrl = "https://paris.example/epoxy";

describe("parsing a member", () => {
  const names = ["a", "dc-1", "Paris_2.eu", "7", "a".repeat(63)];
  for (const name of names)
    test(`accepts the name ${name}`, () =>
      assert.deepEqual(
        parseMember({ name, peerUrl, apiUrl, voter: true }),
        ok({ name, peerUrl, apiUrl }),
      ));

  const urls: [string, string, string][] = [
    ["with slashes at its end", "http://h:1//", "http://h:1"],
    ["with an address in brackets", "http://[fd00::1]:7111", "http://[fd00::1]:7111"],
    ["with a path", "https://h/a/b", "https://h/a/b"],
    ["of the maximum length", `http://h/${"a".repeat(4_087)}`, `http://h/${"a".repeat(4_087)}`],
  ];
  for (const [what, given, url] of urls) {
    test(`accepts a URL ${what}`, () =>
      assert.deepEqual(
        parseMember({ name: "a", peerUrl: given, apiUrl: given }),
        ok({ name: "a", peerUrl: url, apiUrl: url }),
      ));
  }

  const refused: [string, object, RegExp][] = [
    ["a name that begins with a dot", { name: ".a" }, /^name must be 1 to 63/],
    ["a name of 64 letters", { name: "a".repeat(64) }, /^name must be/],
    ["no peerUrl", { peerUrl: undefined }, /^peerUrl must be an http or https URL/],
    [
      "an apiUrl of 4,097 characters",
      { apiUrl: `http://h/${"a".repeat(4_088)}` },
      /^apiUrl must be .* of at most 4096 characters/,
    ],
  ];
  for (const [what, change, message] of refused) {
    test(`rejects ${what}`, () => {
      const parsed = parseMember({ name: "a", peerUrl, apiUrl, ...change });
      assert.ok(parsed.kind === "refused");
      assert.match(parsed.message, message);
    });
  }

  for (const url of [
    "h:1",
    "ftp://h",
    "http://",
    "http://u:p@h",
    "http://h?a=b",
    "http://h/#a",
    "http://h/a b",
    "http://h/\ud800",
    7,
    null,
  ])
    test(`rejects the URL ${JSON.stringify(url)}`, () => assert.equal(parseMemberUrl(url), null));
});

function ok(member: object) {
  return { kind: "ok", member };
}
