/**
 * Commit 10fef30, the first to detect lost records, wrote this mark and this backup after the key
 * `lost` was removed from its store.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { runCli } from "../cli/api-stub.ts";
import { startRedis } from "../support/redis.ts";
import { formed } from "../support/virtual-cluster.ts";

test("a server that starts on a marked store serves nothing", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const hex = readFileSync(new URL("loss-10fef30.hex", import.meta.url), "utf8");
  await cluster.process(1).stop();
  cluster.datacenter(1).disk.records.set("m:loss", Buffer.from(hex, "hex"));
  const { store } = await cluster.start(1);
  assert.deepEqual(await store.read("loss", [""]), [{ suspendsVoting: false, names: ["klost"] }]);
  await assert.rejects(cluster.local(1, "kept"), /has lost records/);
});

test("an incomplete backup is restored with a warning", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const file = fileURLToPath(new URL("incomplete-backup-10fef30.ndjson", import.meta.url));
  const { code, stdout, stderr } = await runCli(["restore", file, "--store", redis.url, "--json"]);
  assert.deepEqual([code, JSON.parse(stdout).keys], [0, 1]);
  assert.match(stderr, /this backup is marked as incomplete/);
});
