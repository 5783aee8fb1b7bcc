/**
 * A datacenter moves from Redis to PostgreSQL and back, with the operator's commands, while clients
 * write and watch.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { launcher } from "../../cli/package-root.ts";
import { type Client, createClient, type LeaseHandle } from "../../epoxy-client/src/client.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { startDatacenter, startNodes, type TestNodes } from "../support/datacenter.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { untilStoresAgree } from "../support/store-totals.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

/** Random, so that PostgreSQL cannot compress them. */
const largestKey = randomBytes(fixedLimits.keyBytesMax / 2).toString("hex");
const largestValue = randomBytes((fixedLimits.valueBytesMax * 3) / 4).toString("base64");
const deletedKeys = Array.from({ length: 20 }, (_, n) => `deleted/${n}`);
/** Without a pause, the writers would take the CPU from the snapshot transfer. */
const writePauseMs = 100;

describe("a datacenter moves to another store", () => {
  let cluster: TestCluster;
  let postgres: TestPostgres;
  let onPostgres: TestNodes;
  let admin: Client;
  const leases: LeaseHandle[] = [];
  /** Run in reverse order. */
  const cleanups: (() => unknown)[] = [];
  after(async () => {
    for (const cleanup of cleanups.reverse()) await cleanup();
  });
  const others = () => [2, 3].map((datacenter) => cluster.api(datacenter).url);
  const connect = (...endpoints: string[]): Client => {
    const client = createClient({ endpoints, timeoutMs: hangTimeoutMs });
    cleanups.push(() => client.close());
    return client;
  };

  before(async () => {
    postgres = await startPostgres();
    cleanups.push(() => postgres.stop());
    cluster = await startCluster({ noRestart: true });
    cleanups.push(() => cluster.end());
    admin = connect(...others());
    await admin.put(largestKey, largestValue);
    await admin.propose(deletedKeys.map((key) => ({ kind: "set", key, value: "x" })));
    await admin.deletePrefix("deleted/");
    // Each move revokes one of them.
    for (const n of [0, 1]) {
      leases.push(await admin.lease({ ttlMs: 3_600_000 }));
      await admin.put(`leased/${n}`, "x", { lease: leases[n] });
    }
  });

  /** Replaces dc-1 by `next` under load, stops the old processes, and checks all data at `next`. */
  async function move(
    step: number,
    old: { apiUrl: string; stop(): Promise<unknown> },
    next: TestNodes,
    storeUrl: string,
  ): Promise<void> {
    const prefix = `move-${step}/`;
    const atOld = connect(old.apiUrl, ...others());
    const watchers = [await startWatcher(atOld, prefix), await startWatcher(admin, prefix)];
    const writers = [atOld, admin].map((client, i) => startWriter(client, `${prefix}${i}/`));
    cleanups.push(() => Promise.allSettled([...writers, ...watchers].map((each) => each.stop())));
    const untilAllWrite = () => Promise.all(writers.map((writer) => writer.nextWrite()));
    await untilAllWrite();

    const args = [
      "members",
      "replace",
      "dc-1",
      "dc-1",
      "--peer-url",
      next.peerUrl,
      "--api-url",
      next.apiUrl,
      "--wait",
    ];
    const env = { ...process.env, EPOXY_API: others().join() };
    await promisify(execFile)(process.execPath, [launcher, ...args], {
      env,
      timeout: hangTimeoutMs,
    });
    await eventually("the new replica is ready", hangTimeoutMs, () => next.api.isReady());
    const atNext = connect(next.apiUrl);
    writers.push(startWriter(atNext, `${prefix}2/`));
    await untilAllWrite();
    await old.stop();
    await untilAllWrite();

    const written = new Map((await Promise.all(writers.map((writer) => writer.stop()))).flat());
    assert.deepEqual(await versionsAt(atNext, prefix), written);
    for (const watcher of watchers) {
      await eventually(
        "the watcher has all writes",
        hangTimeoutMs,
        () => watcher.versions().size === written.size,
      );
      await watcher.stop();
      assert.deepEqual(watcher.versions(), written);
    }
    await checkOldData(atNext, step);
    await eventually("the new replica knows that the old one is gone", hangTimeoutMs, async () => {
      const members = (await atNext.cluster()).replicas.map(
        ({ id, name, status }) => `${id} ${name} ${status}`,
      );
      return members.join() === `2 dc-2 active,3 dc-3 active,${4 + step} dc-1 active`;
    });
    await untilStoresAgree([
      storeUrl,
      ...cluster.view.datacenters.slice(1).map(({ redis }) => `${redis}`),
    ]);
  }

  async function checkOldData(client: Client, step: number): Promise<void> {
    assert.ok(
      (await client.get(largestKey))?.value === largestValue,
      "the largest value has changed",
    );
    // A tombstone keeps the version of its key.
    assert.equal((await client.put(deletedKeys[step] as string, "again")).version, 3);
    const { id } = leases[step] as LeaseHandle;
    assert.equal((await client.get(`leased/${step}`))?.lease, id);
    assert.equal(await client.renewLease(id), true);
    assert.equal(await client.revokeLease(id), true);
    assert.equal(await client.get(`leased/${step}`), null);
  }

  test("from Redis to PostgreSQL, although it has the coordinator", async () => {
    assert.equal((await admin.cluster()).coordinator, 1);
    onPostgres = await startNodes(cluster, "dc-1", ["--store", postgres.url]);
    cleanups.push(() => onPostgres.end());
    const stop = () => {
      cluster.signal("SIGTERM", 1, "server", "worker");
      return eventually(
        "the old processes have ended",
        hangTimeoutMs,
        () => cluster.pids(1, "server", "worker").length === 0,
      );
    };
    await move(0, { apiUrl: cluster.api(1).url, stop }, onPostgres, postgres.url);
  });

  test("and back to Redis", async () => {
    const onRedis = await startDatacenter(cluster, "dc-1");
    cleanups.push(() => onRedis.end());
    await move(
      1,
      { apiUrl: onPostgres.apiUrl, stop: () => onPostgres.end() },
      onRedis,
      asEpoxyUser(onRedis.redis.url),
    );
  });
});

/**
 * Writes new keys one after the other. Only the client library retries. `stop` returns the keys,
 * each with version 1.
 */
function startWriter(client: Client, prefix: string) {
  const written: [key: string, version: number][] = [];
  let isStopped = false;
  const running = (async () => {
    while (!isStopped) {
      const key = `${prefix}${written.length}`;
      await client.put(key, "x");
      written.push([key, 1]);
      await sleep(writePauseMs);
    }
  })();
  // A failed write is reported by `nextWrite` or `stop`.
  running.catch(() => undefined);
  return {
    /** Waits for a write that begins after this call. */
    async nextWrite(): Promise<void> {
      const wanted = written.length + 2;
      await Promise.race([
        running,
        eventually(
          `a write below ${prefix}`,
          hangTimeoutMs,
          () => isStopped || written.length >= wanted,
        ),
      ]);
    },
    async stop() {
      isStopped = true;
      await running;
      return written;
    },
  };
}

/**
 * Follows a prefix as the guide to watches says: it lists after each gap. Resolves when the stream
 * is open.
 */
async function startWatcher(client: Client, prefix: string) {
  const stopping = new AbortController();
  let versions: Map<string, number> | null = null;
  const running = (async () => {
    for await (const { event, data } of client.watch({
      prefix,
      gapFirst: true,
      signal: stopping.signal,
    })) {
      if (event === "gap") versions = await versionsAt(client, prefix);
      else versions?.set(data.key as string, data.version);
    }
  })();
  await Promise.race([
    running,
    eventually("the watch is open", hangTimeoutMs, () => versions !== null),
  ]);
  return {
    versions: () => new Map(versions),
    stop() {
      stopping.abort();
      return running;
    },
  };
}

async function versionsAt(client: Client, prefix: string): Promise<Map<string, number>> {
  const versions = new Map<string, number>();
  for await (const { key, version } of client.listAll({ prefix, read: "linearizable" }))
    versions.set(key as string, version);
  return versions;
}
