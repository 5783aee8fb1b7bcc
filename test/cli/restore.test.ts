/**
 * The options of `epoxy restore`, against a real Redis. test/server/restores.test.ts covers their
 * effect on the new cluster.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { backupLines, FORMAT } from "../../server/backup/write.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";
import { bytes } from "../support/virtual-cluster.ts";
import { runCli } from "./api-stub.ts";

/** An empty Redis, and a backup with a key at version 3 and a tombstone at version 4. */
async function setUp(t) {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const source = openMemoryStore({ disk: createMemoryDisk(), processId: "source" });
  await source.transact((tx) => {
    tx.put({ kind: "value", id: "key", record: { value: bytes("value"), version: 3 } });
    tx.put({ kind: "value", id: "deleted", record: { value: null, version: 4 } });
  });
  const head = {
    epoxyBackup: FORMAT,
    cluster: "old",
    clusterId: "1".repeat(32),
    replica: 1,
    epoch: 1,
    takenAt: "",
  };
  let input = "";
  for await (const lines of backupLines(source, head, defaultLimits)) input += lines;
  const restore = (...options: string[]) =>
    runCli(["restore", "-", "--redis", redis.url, ...options], { input });
  const stored = async () => {
    const store = await openRedisStore({ url: redis.url, processId: "server", log: silentLog });
    t.after(() => store.close());
    const [key, deleted, members] = await store.read("value", ["key", "deleted", ""]);
    return { versions: [key.version, deleted.version, members.note], tokenBase: members.version };
  };
  return { restore, stored };
}

for (const [flags, rise] of [
  [[], 1_000_000],
  [["--bump-versions", "5000000"], 5_000_000],
  [["--bump-versions", "0"], 0],
] as const)
  test(`${["restore", ...flags].join(" ")} raises keys, tombstones and the floor by ${rise}`, async (t) => {
    const { restore, stored } = await setUp(t);
    const { code, stderr } = await restore(...flags);
    assert.equal(code, 0, stderr);
    assert.deepEqual((await stored()).versions, [rise + 3, rise + 4, rise]);
  });

test("--tokens-above raises the token base, and a bad number writes nothing", async (t) => {
  const { restore, stored } = await setUp(t);
  const refused = await restore("--tokens-above", String(2 ** 53 - 1));
  assert.notEqual(refused.code, 0);
  assert.match(refused.stderr, /--tokens-above/);

  const token = 5_000_000_000_000_001;
  const { code, stderr } = await restore("--tokens-above", String(token));
  assert.equal(code, 0, stderr);
  assert.ok((await stored()).tokenBase > token);
});
