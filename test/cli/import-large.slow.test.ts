/** An import that replaces more than one change can record. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { importStage } from "./import-stage.ts";

test("an import warns that it cannot be undone, and with --split it can be rolled back", async (t) => {
  const { cluster, client, run, save } = await importStage(t);
  const large = "x".repeat(1_000_000);
  await client.put("site/db", "good");
  for (let i = 10; i < 80; i++)
    await cluster.propose(1, { kind: "set", key: `site/${i}`, value: Buffer.from(large) });
  const { disk } = cluster.datacenter(1);
  disk.trimmed += disk.changes.splice(0).length;
  save({ "site/db": "bad" });
  const words = "import ./site --prefix site/ --overwrite --prune --max-deletes 70 --json";

  const atomic = await run(`${words} --dry-run`);
  assert.match(atomic.stderr, /67 MiB.*cannot be undone.*--split/);
  const split = await run(`${words} --split`);
  assert.doesNotMatch(split.stderr, /cannot be undone/);
  assert.deepEqual(
    [JSON.parse(atomic.stdout).atomic, JSON.parse(split.stdout).atomic],
    [true, false],
  );
  for (const [key, value] of Object.entries({
    "site/db": "good",
    "site/10": large,
    "site/79": large,
  })) {
    assert.equal((await run(`rollback ${key} --to 1`)).code, 0, key);
    assert.ok((await client.get(key)).value === value, key);
  }
});
