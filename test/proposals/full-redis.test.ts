/**
 * Replicas whose Redis reaches maxmemory, under the shipped ACL. full-store.test.ts has more
 * schedules, in virtual time.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { openStore } from "../../server/store/open.ts";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { startShippedRedis } from "../support/redis.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { bytes, codeOf, set } from "../support/virtual-cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const MiB = 2 ** 20;
const log = { debug() {}, info() {}, warn() {}, error() {} };

test("a Redis that the log has filled refuses only new writes, reports that, and frees itself even below a lowered maxmemory", async (t) => {
  const redis = await startShippedRedis(["--maxmemory", `${12 * MiB}`]);
  const operator = inspectRedis(redis.url, hangTimeoutMs);
  // In format 8, the log for an absent member has no bound.
  const cluster = await createMemoryCluster({
    datacenters: 3,
    newestFormat: 8,
    limits: { keepDecidedMs: 200 },
  });
  const timeouts = { commandTimeoutMs: hangTimeoutMs, connectMs: hangTimeoutMs };
  const opening = openStore({
    url: asEpoxyUser(redis.url),
    processId: "test",
    log,
    capacityBytes: 8 * MiB,
    ...timeouts,
  });
  t.after(() =>
    cluster
      .stop()
      .finally(() => opening.then((store) => store.close()).finally(() => redis.stop())),
  );
  const store = await opening;
  await cluster.process(1).stop();
  await cluster.start(1, { store: () => store });
  await cluster.form(3);
  await cluster.propose(1, set("k", "v"));
  cluster.isolate(3);
  // Its condition fails, so only the log grows.
  const command = {
    kind: "checkAndSet",
    key: "k",
    expect: { kind: "version", version: 99 },
    newValue: bytes("x".repeat(100_000)),
  };
  const write = () => codeOf(cluster.propose(1, command, hangTimeoutMs));

  let code = "none";
  for (let i = 0; i < 500 && code === "none"; i++) code = await write();
  assert.equal(code, "storageFull");
  // Redis frees client buffers at any time, which can make room for another write.
  await until(
    "it reports the refusals",
    async () => (await write()) === "storageFull" && (await store.checkCapacity()) !== null,
  );
  const { usedBytes, capacityBytes } = await store.space();
  assert.ok(
    usedBytes > 11 * MiB && usedBytes < 14 * MiB,
    `only maxmemory limits writes: ${usedBytes}`,
  );
  assert.equal(capacityBytes, 8 * MiB);
  assert.equal(await cluster.read(1, "k"), "v");

  await operator.call("CONFIG", "SET", "maxmemory", `${6 * MiB}`);
  assert.equal((await store.space()).capacityBytes, 6 * MiB);
  await assert.rejects(cluster.propose(1, set("k", "w")), {
    code: "storageFull",
    message: /If a member is down or behind, start or remove it/,
  });
  await cluster.propose(1, { kind: "delete", key: "k" });
  assert.equal(await cluster.read(2, "k"), null);

  assert.equal(await store.moveNames(1, 0), true, "the name index is still compacted");

  cluster.heal();
  await until(
    "it accepts writes",
    async () => (await store.checkCapacity()) === null && (await write()) === "none",
  );
  assert.deepEqual(await operator.call("ACL", "LOG"), []);
});
