import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runNode } from "../support/run-node.ts";

test("the static check names each regular expression with superlinear matching, and no other", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-regexps-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const lines = [
    String.raw`const linear: RegExp = /^\d+$/;`,
    "const exponential = /^(a+)+$/;",
    String.raw`const adjacentRuns = /[\t ]*(?:"a")?[\t ]*(?:,|$)/y;`,
    String.raw`const unanchored = /\s+$/;`,
    'const schema = { pattern: "^a*a*$" };',
  ];
  writeFileSync(join(folder, "source.ts"), lines.join("\n"));
  const { code, output } = await runNode(["scripts/check-regexps.mjs", join(folder, "source.ts")]);
  assert.deepEqual([code, output.match(/(?<=source\.ts:)\d/g)], [1, ["2", "3", "4", "5"]], output);
});
