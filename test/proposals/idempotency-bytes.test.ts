/** The memory that idempotency records take in Redis: the figures of docs/limits.md. */
import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";
import { test } from "node:test";
import { Redis } from "ioredis";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { createRequestKeys } from "../../epoxy-client/src/transport/request-keys.ts";
import { instanceId } from "../../protocol/ids.ts";
import type { ReplicaId, Slot } from "../../protocol/types.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";

const BATCH = 500;
const RECORDS = 10_000;
const HOUR_S = 3_600;

test("the idempotency records of 100 client writes a second take less than 300 MB", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const store = await openRedisStore({ url: redis.url, processId: "p", log: silentLog });
  t.after(() => store.close());
  const admin = new Redis(redis.url);
  t.after(() => admin.disconnect());
  const usedBytes = async () => Number(/used_memory:(\d+)/.exec(await admin.info("memory"))?.[1]);

  let slot = 1e6;
  const write = (make: () => string) =>
    store.transact((tx) => {
      for (let i = 0; i < BATCH; i++) {
        const id = make();
        const outcome = { kind: "results", results: [{ kind: "written", version: 1 }] } as const;
        const instance = instanceId(1 as ReplicaId, ++slot as Slot);
        tx.get("idempotency", id);
        tx.put({
          kind: "idempotency",
          id,
          record: {
            fingerprint: randomBytes(32).toString("hex"),
            stampMs: Date.now(),
            instance,
            outcome,
          },
        });
      }
    });
  const bytesOf = async (make: () => string) => {
    await write(make);
    const before = await usedBytes();
    for (let written = 0; written < RECORDS; written += BATCH) await write(make);
    while (await store.moveNames(BATCH)) {}
    return ((await usedBytes()) - before) / RECORDS;
  };

  const keys = createRequestKeys(systemRuntime);
  keys.syncTime({ "epoxy-time": `${Math.floor(Date.now() / 1_000)}` });
  const named = await bytesOf(keys.make);
  const plain = await bytesOf(randomUUID);
  t.diagnostic(
    `${Math.round(named)} bytes for a key that names its hour, ${Math.round(plain)} for a plain one`,
  );
  // An hour is closed an hour after its end, and its idempotency records are gone some minutes
  // later.
  assert.ok(named * 100 * 2.1 * HOUR_S < 300e6, `${named} bytes each`);
});
