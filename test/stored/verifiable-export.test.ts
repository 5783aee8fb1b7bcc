/** Commit 2fe29a4 wrote this file with `epoxy export s/ --verifiable`. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { importStage } from "../cli/import-stage.ts";

test("2fe29a4: a verifiable export proves that it is complete, and is imported whole", async (t) => {
  const { run, stored } = await importStage(t);
  const input = readFileSync(new URL("verifiable-export-2fe29a4.ndjson", import.meta.url), "utf8");
  const { code, stderr } = await run("import - --strict-source", { input });
  assert.deepEqual([code, stderr], [0, ""]);
  assert.deepEqual(await stored(), {
    "s/binary": { base64: "AP8=" },
    "s/empty": "",
    "s/text": "größer",
  });
});
