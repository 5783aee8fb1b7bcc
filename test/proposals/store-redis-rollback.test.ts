/**
 * A rollback of Redis by so few batches that later writes make up for it in the counter:
 * decision 19.
 */
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { openRedisStore } from "../../store/redis/store.ts";
import { noLog as log } from "../support/log.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/wait.ts";
import { increment } from "./store-harness.ts";
import { startWire } from "./store-redis-wire.ts";
import { testSessions } from "./store-sessions.ts";

const waitFor = (holds: () => boolean | Promise<boolean>) => until(`${holds}`, holds);

/**
 * Two processes behind proxies. `rollBack` restarts Redis without the first process's last write.
 */
async function start(t: TestContext) {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const open = async () => {
    const wire = await startWire(redis.port);
    const store = await openRedisStore({
      url: wire.url,
      processId: "p",
      log,
      resendMs: 120_000,
      commandTimeoutMs: 120_000,
    });
    t.after(() => store.close().then(wire.close));
    return { wire, store };
  };
  const first = await open();
  const second = await open();
  await first.store.transact(increment("a"));
  await second.store.transact(increment("b"));
  const [files, copy] = ["appendonlydir", "copy"].map((name) => join(redis.folder, name)) as [
    string,
    string,
  ];
  cpSync(files, copy, { recursive: true });
  await first.store.transact(increment("a"));
  const rollBack = async () => {
    await redis.kill();
    rmSync(files, { recursive: true });
    cpSync(copy, files, { recursive: true });
    await redis.restart();
  };
  return { first, second, rollBack };
}

test("a process notices that its own write is missing, although the counter has caught up again", async (t) => {
  const { first, second, rollBack } = await start(t);
  first.wire.refuses = true;
  await rollBack();
  await waitFor(() => second.store.transact(increment("b")).then(Boolean, () => false));
  assert.equal(second.store.counter(), first.store.counter());
  first.wire.refuses = false;
  await waitFor(
    () =>
      first.store.reachable() ||
      /holds less than it has acknowledged/.test(first.store.whyUnusable()),
  );
  assert.equal(first.store.reachable(), false);
});

test("a batch without a reply is not applied to a restarted Redis, so the voters see the lower counter", async (t) => {
  const { first, second, rollBack } = await start(t);
  second.wire.swallow = true;
  const inDoubt = assert.rejects(second.store.transact(increment("b")), { code: "notReady" });
  await waitFor(async () => (await first.store.read("value", ["b"]))[0]?.version === 2);
  second.wire.refuses = true;
  await rollBack();
  second.wire.swallow = false;
  second.wire.refuses = false;
  await inDoubt;
  assert.equal((await second.store.read("value", ["b"]))[0]?.version, 1);
  assert.equal(second.store.counter(), 2);
});

testSessions(12, async (t, options) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const wire = await startWire(redis.port);
  const common = { processId: "p", log, resendMs: 120_000, commandTimeoutMs: 120_000 };
  const store = await openRedisStore({ ...common, ...options, url: wire.url });
  const other = await openRedisStore({ ...common, url: redis.url });
  t.after(() => Promise.all([store.close(), other.close()]).then(wire.close));
  return {
    store,
    other,
    withholdResponses() {
      wire.swallow = true;
    },
    cut() {
      wire.cut();
      wire.swallow = false;
    },
  };
});
