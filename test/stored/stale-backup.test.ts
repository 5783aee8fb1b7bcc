/**
 * Commit 39d1df9, the first to mark backups as stale, took this one from a partitioned datacenter.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { openRedisStore } from "../../store/redis/store.ts";
import { runCli } from "../cli/api-stub.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";
import { textOf } from "../support/virtual-cluster.ts";

test("a stale backup is restored with a warning", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const file = fileURLToPath(new URL("stale-backup-39d1df9.ndjson", import.meta.url));
  const { code, stdout, stderr } = await runCli(["restore", file, "--store", redis.url, "--json"]);
  assert.deepEqual([code, JSON.parse(stdout).stale], [0, true]);
  assert.match(stderr, /this backup is marked as stale/);
  const store = await openRedisStore({ url: redis.url, processId: "server", log: silentLog });
  t.after(() => store.close());
  assert.deepEqual((await store.read("value", ["early"])).map(textOf), ["1"]);
});
