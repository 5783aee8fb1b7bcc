/** A server reloads these files on the thread that votes, so a large wrong one must be cheap. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { markerProblem } from "../../server/access/pem.ts";
import { readConfigFile } from "../../server/settings/config-file.ts";

const brackets = "[".repeat(2 ** 20);

test("deep nesting in a large config file is refused before parsing, but not inside a string", () => {
  const problemsOf = (text: string) => {
    const problems = [];
    readConfigFile("file", () => Buffer.from(text), problems);
    return problems.join("\n");
  };
  assert.match(problemsOf(brackets), /more than 100 levels of nesting/);
  assert.doesNotMatch(problemsOf(JSON.stringify({ name: `"${brackets}` })), /nesting/);
});

test("a misplaced PEM marker is found after many lines, but not in a comment", () => {
  const good = `${"\n".repeat(1_000)}# -----BEGIN X-----\n-----BEGIN X-----\r\n-----END X-----`;
  assert.equal(markerProblem(good), null);
  assert.match(markerProblem(`${good}-----BEGIN X-----`), /^line 1003 joins two/);
  assert.match(markerProblem(`${good}\n -----BEGIN X-----\n`), /^line 1004 has other/);
});
