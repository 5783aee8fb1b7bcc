/**
 * Commit 10fef30, the first to detect lost records, wrote this mark and this backup after the key
 * `lost` was removed from its store. Commit e431c09 wrote the marks of a cloned store, and of one
 * whose loss of that key was being accepted.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { runCli } from "../cli/api-stub.ts";
import { startRedis } from "../support/redis.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

for (const [file, record, message] of [
  ["loss-10fef30.hex", { suspendsVoting: false, names: ["klost"] }, /has lost records/],
  [
    "loss-accepting-e431c09.hex",
    { suspendsVoting: false, names: ["accepting", "klost"] },
    /has lost records/,
  ],
  ["loss-cloned-e431c09.hex", { suspendsVoting: true, names: [] }, /was cloned.*nor votes/],
])
  test(`a server that starts on a store with the mark ${file} serves nothing`, async (t) => {
    const cluster = await formed(t, { datacenters: 1 });
    const hex = readFileSync(new URL(file, import.meta.url), "utf8");
    await cluster.process(1).stop();
    cluster.datacenter(1).disk.records.set("m:loss", Buffer.from(hex, "hex"));
    const { store, replica } = await cluster.start(1);
    assert.deepEqual(await store.read("loss", [""]), [record]);
    await assert.rejects(cluster.local(1, "kept"), message);
    if (record.suspendsVoting) return;
    await until("it votes", () => !replica.report().problemCodes.includes("storageUnverified"));
    assert.deepEqual(await replica.acceptLoss(), { unreachableLearners: [] });
    assert.deepEqual(await store.read("loss", [""]), [null]);
  });

// Commit 20daf6e appends these two bytes to the change stream.
test("the gap of an accepted loss stops a watcher, but no search", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { store } = cluster.process(1);
  await cluster.propose(1, set("k", "v"));
  const position = await store.lastChange();
  cluster.datacenter(1).disk.changes.push(Buffer.from("0000", "hex"));
  assert.equal(await store.changes(position, 1), null);
  const page = { limit: 2, bytesMax: 1_000, needsValues: () => true };
  const [gap, change] = await store.changesBackFrom(await store.lastChange(), page);
  assert.deepEqual([gap.writes, change.writes[0].id], [[], "k"]);
});

test("an incomplete backup is restored with a warning", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const file = fileURLToPath(new URL("incomplete-backup-10fef30.ndjson", import.meta.url));
  const { code, stdout, stderr } = await runCli(["restore", file, "--store", redis.url, "--json"]);
  assert.deepEqual([code, JSON.parse(stdout).keys], [0, 1]);
  assert.match(stderr, /this backup is marked as incomplete/);
});
