/**
 * `npm run bench -- memory`: what a datacenter keeps after a day of steady writes by the client
 * library, and how long it takes to start. The records are written straight into its Redis, as the
 * executed writes would leave them after so long.
 *   --keys N             default 100000, each with a name of 16 bytes and a value of 200
 *   --writes-a-second N  default 100     --port N  the first of some hundred; default 17700
 */

import { createHash, randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { startBenchCluster } from "../cli/bench/local-cluster.ts";
import { systemRuntime } from "../epoxy-client/src/core/runtime.ts";
import { createRequestKeys } from "../epoxy-client/src/transport/request-keys.ts";
import type { Transaction } from "../proposals/ports.ts";
import { instanceId } from "../protocol/ids.ts";
import { defaultLimits, fixedLimits } from "../protocol/limits.ts";
import type { Key, ReplicaId, Slot, Write } from "../protocol/types.ts";
import { readOptions } from "../scripts/options.mjs";
import type { DatabaseStore } from "../store/database.ts";
import { inspectRedis } from "../store/redis/inspect.ts";
import { openRedisStore } from "../store/redis/store.ts";

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "100000" },
  "writes-a-second": { type: "string", default: "100" },
  port: { type: "string", default: "17700" },
});
const keys = Number(options.keys);
const rate = Number(options["writes-a-second"]);
/**
 * An hour of idempotency records is closed an hour after its end, and deleted some minutes later.
 */
const recordsKept = Math.round(rate * 2.1 * 3_600);
const changesKept = Math.min(rate * 24 * 3_600, fixedLimits.changesKept);
const together = 250;
const noLog = { debug() {}, info() {}, warn() {}, error() {} };
/** Values differ, because Redis would compress equal ones when it rewrites its log. */
const value = () => randomBytes(200);
const instanceOf = (i: number) => instanceId(1 as ReplicaId, (1e9 + i) as Slot);
const nameOf = (i: number) => createHash("sha256").update(`${i}`).digest("hex").slice(0, 16) as Key;
const MB = 1e6;

const used = (url: string) => inspectRedis(url).usedBytes();

/** Writes `count` records, and prints what one of them takes in Redis. */
async function fill(
  store: DatabaseStore,
  url: string,
  what: string,
  count: number,
  step: (tx: Transaction, i: number) => void,
): Promise<void> {
  const before = await used(url);
  for (let first = 0; first < count; first += together)
    await store.transact((tx) => {
      for (let i = first; i < Math.min(count, first + together); i++) step(tx, i);
    });
  while (await store.moveNames(defaultLimits.namesMovedAtOnce, defaultLimits.namesWaitingShare)) {}
  const bytes = (await used(url)) - before;
  console.log(
    `${count} ${what}: ${Math.round(bytes / count)} bytes each, ${Math.round(bytes / MB)} MB`,
  );
}

/** Milliseconds until `isReady` first returns true. */
async function timeUntil(isReady: () => Promise<boolean>): Promise<number> {
  const startMs = performance.now();
  while (!(await isReady().catch(() => false))) await sleep(20);
  return Math.round(performance.now() - startMs);
}

const cluster = await startBenchCluster(1, Number(options.port));
try {
  const api = cluster.apis[0] as string;
  const url = cluster.storeUrls[0] as string;
  const info = async (section: string, field: string) =>
    Number(
      new RegExp(`^${field}:(\\d+)`, "m").exec(
        `${await inspectRedis(url, 60_000).call("INFO", section)}`,
      )?.[1],
    );
  const store = await openRedisStore({ url, processId: "bench", log: noLog });
  const put = (i: number, version: number, bytes: Uint8Array | null): Write => ({
    kind: "value",
    id: nameOf(i),
    record: { value: bytes, version },
  });
  await fill(store, url, "keys", keys, (tx, i) => tx.put(put(i, 1, value())));
  await fill(store, url, "deleted keys", keys, (tx, i) => tx.put(put(keys + i, 2, null)));
  const requests = createRequestKeys(systemRuntime);
  requests.syncTime({ "epoxy-time": `${Math.floor(Date.now() / 1_000)}` });
  const outcome = { kind: "results", results: [{ kind: "written", version: 1 }] } as const;
  await fill(store, url, "idempotency records of the client library", recordsKept, (tx, i) => {
    const record = {
      fingerprint: randomBytes(32).toString("hex"),
      stampMs: Date.now(),
      instance: instanceOf(i),
      outcome,
    };
    tx.put({ kind: "idempotency", id: requests.make(), record });
  });
  await fill(store, url, "changes for watchers and learners", changesKept, (tx, i) =>
    tx.append({ instance: instanceOf(i), writes: [put(i % keys, 2, value())] }),
  );
  await store.close();

  const rewritten = () =>
    timeUntil(
      async () =>
        (await info("persistence", "aof_rewrite_in_progress")) +
          (await info("persistence", "aof_rewrite_scheduled")) ===
        0,
    );
  // Redis may have started a log rewrite by itself, which lacks the last records.
  await rewritten();
  await inspectRedis(url).call("BGREWRITEAOF");
  await rewritten();
  console.log(
    `Redis: ${Math.round((await used(url)) / MB)} MB; its log ${Math.round((await info("persistence", "aof_base_size")) / MB)} MB`,
  );

  let bytes = 0;
  for await (const piece of (await fetch(`${api}/v1/backup`)).body ?? []) bytes += piece.length;
  console.log(`a backup: ${Math.round(bytes / MB)} MB`);

  process.kill(await info("server", "process_id"), "SIGKILL");
  // `epoxy dev` starts it again. It refuses commands while it reads its log.
  await timeUntil(() =>
    inspectRedis(url)
      .call("PING")
      .then(
        () => true,
        (error) => /LOADING/.test(`${error}`),
      ),
  );
  console.log(
    `Redis reads its log in ${await timeUntil(async () => (await info("persistence", "loading")) === 0)} ms`,
  );
  const isReady = async () => (await fetch(`${api}/readyz`)).ok;
  await timeUntil(isReady);

  const [server] = cluster.servers as [number];
  process.kill(server, "SIGKILL");
  await timeUntil(async () => !(await fetch(`${api}/healthz`).catch(() => null)));
  console.log(
    `a server is ready ${await timeUntil(isReady)} ms after it was killed, of which \`epoxy dev\` waits for a second`,
  );
  const metrics = await (await fetch(`${api}/metrics`)).text();
  console.log(
    `the server: ${Math.round(Number(/^process_resident_memory_bytes (\S+)/m.exec(metrics)?.[1]) / MB)} MB`,
  );
} finally {
  await cluster.stop();
}
