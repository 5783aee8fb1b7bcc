/**
 * A component is executed in one transaction whatever its size, so the store must not limit that
 * size.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createLimits } from "../../sim/limits.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { noLog as log } from "../support/log.ts";
import { startRedis } from "../support/redis.ts";
import { startTcpRelay } from "../support/tcp-relay.ts";
import { put, putAll, text } from "./store-harness.ts";

const MIB = 1024 * 1024;
const writesOf = (count: number) =>
  Array.from({ length: count }, (_, i) => put(`key/${i}`, `${i % 10}`.repeat(MIB), 1));

test("a transaction above Redis's proto-max-bulk-len and client-query-buffer-limit is applied whole", async (t) => {
  const limits = createLimits({ redisArgumentBytesMax: MIB / 2 });
  const redis = await startRedis({
    args: ["--proto-max-bulk-len", "1mb", "--client-query-buffer-limit", "2mb"],
  });
  t.after(() => redis.stop());
  const store = await openRedisStore({
    url: redis.url,
    processId: "p",
    limits,
    log,
    commandTimeoutMs: 30_000,
  });
  t.after(() => store.close());
  const writes = writesOf(6);
  await store.transact(putAll(...writes));
  const found = await store.read(
    "value",
    writes.map(({ id }) => id),
  );
  for (const [i, state] of found.entries())
    assert.ok(text(state?.value) === `${i}`.repeat(MIB), `value ${i}`);
});

test("a large transaction may take longer than the command timeout, and so may the reads behind it", async (t) => {
  const limits = createLimits({ storeBytesPerMsMin: 10 });
  const redis = await startRedis();
  t.after(() => redis.stop());
  const proxy = await startProxy(t, redis.port);
  const problems: string[] = [];
  const warn = (_: object, message: string) => void problems.push(message);
  const store = await openRedisStore({
    url: proxy.url,
    processId: "p",
    limits,
    log: { ...log, warn },
    commandTimeoutMs: 2_000,
  });
  t.after(() => store.close());
  const writes = writesOf(1);
  await store.readCached(
    "value",
    writes.map(({ id }) => id),
  );
  problems.length = 0;
  const stalled = proxy.stall(2_200);
  const applied = store.transact(putAll(...writes));
  await stalled;
  const [state] = await store.read("value", ["key/0"]);
  await applied;
  assert.deepEqual([state?.version, problems], [1, []]);
});

/** `stall` holds up the next request, and resolves when that has begun. */
async function startProxy(t: TestContext, port: number) {
  let onRequest: (() => Promise<void>) | null = null;
  const relay = await startTcpRelay(port, {
    onRequest(_chunk, client) {
      if (onRequest === null) return;
      client.pause();
      void onRequest().then(() => client.resume());
      onRequest = null;
    },
  });
  t.after(() => relay.stop());
  const stall = (ms: number) =>
    new Promise<void>((begun) => {
      onRequest = () => {
        begun();
        return sleep(ms);
      };
    });
  return { url: `redis://${relay.address}`, stall };
}
