/**
 * What further servers cost a datacenter, in virtual time. Each commit holds the store's lock for
 * 10 ms, as in PostgreSQL on a slow disk.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { advisoriesOf } from "../../server/routes/health.ts";
import { createRng } from "../../sim/random.ts";
import { transactionWrites, writesAnything } from "../../store/backend.ts";
import { memoryBackend } from "../../store/memory.ts";
import { createChecksumCodec, hasTag } from "../../store/record-codec.ts";
import { createStore } from "../../store/transaction.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { createMemoryCluster, set } from "../support/virtual-cluster.ts";
import { quantile } from "./scene.ts";

const COMMIT_MS = 10;
const ROUND_TRIP_MS = 60;
const WRITES_PER_SECOND = 50;
const READS_PER_SECOND = 10;
/** Pruning begins within this time. */
const WARM_UP_MS = 2_500;

/** @returns a function that opens the datacenter's store for one more server */
function lockedStore({ limits, formats }, disk) {
  let lock = Promise.resolve();
  const isValid = ({ checks }) =>
    checks.every(({ name, tag }) => hasTag(disk.records.get(name), tag));
  // A batch whose transactions all abort has nothing to sync.
  const sync = ({ transactions }) =>
    transactions.some((one) => transactionWrites(one) && isValid(one)) && clock.sleep(COMMIT_MS);
  return (processId) => {
    const backend = memoryBackend(disk, { processId, latency: () => clock.sleep(0.25) });
    const commit = (batch) => {
      if (!writesAnything(batch)) return backend.commit(batch);
      lock = lock.then(() => sync(batch)).then(() => backend.commit(batch));
      return lock;
    };
    return createStore(
      { ...backend, commit },
      {
        limits,
        codec: createChecksumCodec({ limits, formats }),
        counter: disk.counter,
        later: clock.after,
        defer: clock.afterTurn,
        batchesInFlightMax: 1,
        batchTransactionsMax: 512,
      },
    );
  };
}

/** Calls `send` at Poisson arrivals, and returns the latencies of those after the warm-up. */
async function offer(name, perSecond, forMs, send) {
  const random = createRng(name);
  const fromMs = clock.monotonicMs() + WARM_UP_MS;
  const requests = [];
  for (let n = 0; clock.monotonicMs() < fromMs + forMs; n++) {
    const startMs = clock.monotonicMs();
    const latency = send(n).then(() => clock.monotonicMs() - startMs);
    requests.push(latency.then((ms) => (startMs < fromMs ? [] : ms)));
    await clock.sleep((-1_000 * Math.log(1 - random.next())) / perSecond);
  }
  return (await Promise.all(requests)).flat();
}

/** Peers reach the first server of each datacenter, writes the first `writers`, and reads all. */
async function measure({ servers, writers = 1, datacenters = 3, forMs = 3_000 }) {
  const cluster = await createMemoryCluster({ datacenters, limits: { keepDecidedMs: 1_000 } });
  try {
    await cluster.form(datacenters);
    const regions = [];
    for (let at = 1; at <= datacenters; at++) {
      await cluster.process(at).stop();
      const open = lockedStore(cluster, cluster.datacenter(at).disk);
      for (let i = 0; i < servers; i++) {
        const name = `server ${i}`;
        await cluster.start(at, { name, hasPeerPort: i === 0, store: () => open(name) });
      }
      regions.push(cluster.datacenter(at).processes.map(({ replica }) => replica));
    }
    // This network delays only the requests, so they take the whole round trip.
    cluster.intercept(() => ROUND_TRIP_MS);
    await clock.sleep(cluster.limits.idleAfterMs);
    const loads = regions.map(async (replicas, at) => {
      const write = (n) =>
        replicas[n % writers].propose({
          commands: [set(`${at}/${n}`, "value")],
          idempotencyKey: `${at}-${n}`,
          timeoutMs: 30_000,
        });
      const read = (n) => replicas[n % servers].read(`${at}/${n}`, "linearizable", 30_000);
      const [writes] = await Promise.all([
        offer(`writes ${at}`, WRITES_PER_SECOND, forMs, write),
        offer(`reads ${at}`, READS_PER_SECOND, forMs, read),
      ]);
      return writes;
    });
    const latencies = (await Promise.all(loads)).flat();
    const advisories = regions.flat().flatMap((replica) => advisoriesOf({}, replica.report()));
    return {
      p50: quantile(latencies, 0.5),
      p99: quantile(latencies, 0.99),
      advisories: [...new Set(advisories.map(({ code }) => code))],
    };
  } finally {
    await cluster.stop();
  }
}

test("three standbys that serve reads hardly slow the writes of a datacenter", async (t) => {
  const one = await measure({ servers: 1 });
  const four = await measure({ servers: 4 });
  const figures = JSON.stringify({ one, four });
  t.diagnostic(figures);
  assert.ok(four.p50 <= 1.1 * one.p50 && four.p99 <= 1.3 * one.p99, figures);
  assert.deepEqual([one.advisories, four.advisories], [[], []]);
});

test("servers that share the writes report that they abort each other", async () => {
  const { advisories } = await measure({ servers: 2, writers: 2, datacenters: 1 });
  assert.deepEqual(advisories, ["serversConflict"]);
});
