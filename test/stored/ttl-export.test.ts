/** Commit 26a1d69 wrote this file with `epoxy export s/ --ttls --verifiable`. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { importStage } from "../cli/import-stage.ts";

test("26a1d69: an export with TTLs is imported with them, and without its held keys", async (t) => {
  const { run, stored, client } = await importStage(t);
  const input = readFileSync(new URL("ttl-export-26a1d69.ndjson", import.meta.url), "utf8");
  assert.equal((await run("import - --strict-source", { input })).code, 0);
  assert.deepEqual(await stored(), { "s/plain": "1", "s/ttl": "2" });
  assert.notEqual((await client.get("s/ttl")).lease, undefined);
});
