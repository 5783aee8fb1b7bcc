/**
 * The stored counts of long leases, and their limit: spec/LEASES.md steps 25 to 29. Here a lease is
 * long from 10 s on.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import type { Store } from "../../proposals/ports.ts";
import type { Key, LeaseId, ReplicaId } from "../../protocol/types.ts";
import { recordName } from "../../store/keys.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const timeoutMs = 30_000;
const TTL_MS = 60_000;
const LIMITS = { shortLeaseTtlMsMax: 10_000, leaseCheckpointMs: 2_000 };
const { sleep, monotonicMs } = virtualClock;

const start = (t: TestContext, { limits = {}, ...options } = {}) =>
  formed(t, { datacenters: 1, ...options, limits: { ...LIMITS, ...limits } });
const grant = async (replica: Replica, ttlMs = TTL_MS, forKey = false) =>
  (await replica.grantLease({ ttlMs, forKey, idempotencyKey: null, timeoutMs })).lease;
const countedMs = async (replica: Replica, lease: LeaseId) =>
  TTL_MS - ((await replica.lease(lease))?.leftMs ?? 0);

async function restart(cluster: MemoryCluster, datacenter = 1, downMs = 0): Promise<void> {
  await cluster.process(datacenter).kill();
  await sleep(downMs);
  await cluster.start(datacenter);
}

/**
 * Asserts that the lease ends after its TTL, counted from `sinceMs`, and at most `lateMs` later.
 */
async function assertEnds(
  cluster: MemoryCluster,
  lease: LeaseId,
  sinceMs: number,
  lateMs: number,
): Promise<void> {
  await until(
    "the lease has ended",
    async () => (await cluster.replica(1).lease(lease)) === null,
    3 * TTL_MS,
  );
  const livedMs = monotonicMs() - sinceMs;
  assert.ok(livedMs >= TTL_MS && livedMs < TTL_MS + lateMs, `it lived for ${livedMs} ms`);
}

test("step 26: a count survives a crash, leaves out the downtime, and is deleted with its lease", async (t) => {
  const cluster = await start(t);
  const grantedMs = monotonicMs();
  const lease = await grant(cluster.replica(1));
  await sleep(40_000);
  await restart(cluster, 1, 30_000);
  await assertEnds(cluster, lease, grantedMs + 30_000, 8_000);
  await sleep(3_000);
  assert.deepEqual(await cluster.process(1).store.read("counts", [lease.slice(-2)]), [null]);
});

test("step 27: servers that share a store take the maximum of their counts, not the sum", async (t) => {
  const cluster = await start(t);
  const grantedMs = monotonicMs();
  const lease = await grant(cluster.replica(1));
  await cluster.start(1);
  for (let i = 0; i < 2; i++) {
    await sleep(15_000);
    await restart(cluster);
  }
  await assertEnds(cluster, lease, grantedMs, 5_000);
});

test("step 27: a renewal voids the stored count, also if the server crashes before its next checkpoint", async (t) => {
  const cluster = await start(t);
  const lease = await grant(cluster.replica(1));
  await sleep(40_000);
  const renewedMs = monotonicMs();
  await cluster.replica(1).renewLease({ lease, timeoutMs });
  await restart(cluster);
  await assertEnds(cluster, lease, renewedMs, 5_000);
});

test("step 27: a renewal during a checkpoint voids the count that it stores", async (t) => {
  const cluster = await start(t);
  const lease = await grant(cluster.replica(1));
  await cluster.process(1).stop();
  let afterCheckpoint = async () => {};
  const wrap = (store: Store): Store => ({
    ...store,
    async transact(step, options) {
      const result = await store.transact(step, options);
      if (result instanceof Object && "counts" in result) await afterCheckpoint();
      return result;
    },
  });
  await cluster.start(1, { store: wrap });
  await sleep(40_000);
  const renewedMs = await new Promise<number>((resolve) => {
    afterCheckpoint = async () => {
      afterCheckpoint = async () => {};
      resolve(monotonicMs());
      await cluster.replica(1).renewLease({ lease, timeoutMs });
    };
  });
  await assertEnds(cluster, lease, renewedMs, 5_000);
});

test("step 27: a server counts from a renewal that another server executed before it crashed", async (t) => {
  const cluster = await start(t);
  const lease = await grant(cluster.replica(1));
  const other = await cluster.start(1);
  await sleep(10_000);
  const renewedMs = monotonicMs();
  await other.replica.renewLease({ lease, timeoutMs });
  await other.kill();
  await assertEnds(cluster, lease, renewedMs, 6_000);
});

for (const isRestarted of [false, true])
  test(`step 28: a voter that resyncs ${isRestarted ? "after a restart" : "while it runs"} counts from zero`, async (t) => {
    const cluster = await start(t, { datacenters: 4, voters: 3, limits: { leftBehindMs: 1_500 } });
    const lease = await grant(cluster.replica(1));
    await sleep(30_000);
    assert.ok((await countedMs(cluster.replica(3), lease)) > 25_000);
    // 3 misses a write, and the only other voter that remains has joined after it.
    cluster.isolate(3);
    await cluster.propose(1, set("k", "1"));
    await sleep(1_000);
    await cluster.join(4);
    await cluster.replica(1).changeVoters([1, 3, 4] as ReplicaId[], { timeoutMs });
    await cluster.process(2).stop();
    if (isRestarted) await restart(cluster, 3);
    const healedMs = monotonicMs();
    const news = ["sync", "updateConfig", "fetchConfig"];
    cluster.intercept(({ from, request }) =>
      (from === 1 || from === 3) && !news.includes(request.kind) ? "lost" : "deliver",
    );
    cluster.heal();
    await until(
      "3 knows the new epoch",
      async () => (await cluster.replica(3).chain()).length === 3,
    );
    await cluster.process(1).stop();
    cluster.intercept(null);
    await until(
      "3 has resynced",
      async () => (await cluster.local(3, "k").catch(() => null)) === "1",
    );
    assert.equal((await cluster.process(3).store.read("ends", [""]))[0].snapshotEpoch, 3);
    await sleep(6_000);
    const counted = await countedMs(cluster.replica(3), lease);
    assert.ok(counted > 0 && counted < monotonicMs() - healedMs, `it has counted ${counted} ms`);
  });

test("step 28: a server that sees nothing of a resync but its result counts from zero", async (t) => {
  const cluster = await start(t);
  const lease = await grant(cluster.replica(1));
  await sleep(30_000);
  const copiedMs = monotonicMs();
  await cluster
    .process(1)
    .store.transact((tx) =>
      tx.put({ kind: "ends", id: "", record: { snapshotEpoch: 1, resyncCause: null, ends: [] } }),
    );
  await assertEnds(cluster, lease, copiedMs, 6_000);
});

test("step 26: a corrupt record of counts is deleted, and its voter serves again", async (t) => {
  const cluster = await start(t);
  const lease = await grant(cluster.replica(1));
  await sleep(20_000);
  await cluster.process(1).stop();
  const stored =
    cluster.datacenter(1).disk.records.get(recordName("counts", lease.slice(-2))) ??
    assert.fail("the record exists");
  stored[stored.length - 1] ^= 1;
  const restartedMs = monotonicMs();
  const { errors } = await cluster.start(1);
  await assertEnds(cluster, lease, restartedMs, 8_000);
  assert.match(errors.join(), /corrupt/);
});

test("step 25: long leases and the others each have their own limit", async (t) => {
  const cluster = await start(t, { limits: { leasesMax: 2, longLeasesMax: 3 } });
  const replica = cluster.replica(1);
  // Leases with a holder have a reserve of two above each limit.
  const lease = await grant(replica);
  for (let i = 1; i < 3 + 2; i++) await grant(replica);
  await assert.rejects(grant(replica), {
    code: "overloaded",
    message: /3 leases of more than an hour/,
  });
  for (let i = 0; i < 2 + 2; i++) await grant(replica, 10_000);
  await assert.rejects(grant(replica, 10_000), { code: "overloaded", message: /2 leases already/ });
  await replica.endLease({ lease, timeoutMs });
  await grant(replica);
  assert.deepEqual([replica.report().leases, replica.report().longLeases], [4, 5]);
});

test("step 29: a release spares a lease whose key was attached at another datacenter", async (t) => {
  const cluster = await start(t, { datacenters: 3 });
  const lease = await grant(cluster.replica(1), TTL_MS, true);
  cluster.partition(1, 3);
  await cluster.propose(1, {
    kind: "attach",
    key: "k" as Key,
    lease,
    expect: null,
    value: bytes("v"),
  });
  assert.equal(await cluster.local(3, "k"), null);
  cluster.heal();
  assert.equal(await cluster.replica(3).releaseLease({ lease, timeoutMs }), false);
  assert.equal(await cluster.read(3, "k"), "v");
});

test("step 30: voters release a long lease for one key that has no key, but no other lease, and none that is new", async (t) => {
  const cluster = await start(t, {
    datacenters: 3,
    limits: { unusedLeaseMs: 15_000, leaseRescanMs: 2_000 },
  });
  const replica = cluster.replica(1);
  const leases = { held: await grant(replica) };
  for (const name of ["attached", "late", "deleted", "renewed"])
    leases[name] = await grant(replica, TTL_MS, true);
  const attach = (key) =>
    cluster.propose(1, {
      kind: "attach",
      key,
      lease: leases[key],
      expect: null,
      value: bytes("v"),
    });
  const live = async () =>
    (
      await Promise.all(
        Object.entries(leases).map(async ([name, id]) => ((await replica.lease(id)) ? name : [])),
      )
    ).flat();
  for (const key of ["attached", "deleted"]) await attach(key);
  await cluster.propose(2, { kind: "delete", key: "deleted" });
  await sleep(12_000);
  await attach("late");
  await replica.renewLease({ lease: leases.renewed, timeoutMs });
  await sleep(10_000);
  assert.deepEqual(await live(), ["held", "attached", "late", "renewed"]);
  await sleep(12_000);
  assert.deepEqual(
    [await live(), await cluster.read(3, "late")],
    [["held", "attached", "late"], "v"],
  );
});

test("each of the 256 records has one checkpoint per interval, however many leases there are, and short leases cost none", async (t) => {
  const cluster = await start(t, { limits: { leaseCheckpointMs: 20_000 } });
  await cluster.process(1).stop();
  const checkpointed: string[] = [];
  const wrap = (store: Store): Store => ({
    ...store,
    read(kind, ids) {
      if (kind === "counts") checkpointed.push(...ids);
      return store.read(kind, ids);
    },
  });
  const { replica } = await cluster.start(1, { store: wrap });
  await until("it serves", () => replica.report().problems.length === 0);
  await grant(replica, 10_000);
  await sleep(2_000);
  assert.deepEqual(checkpointed, []);
  await Promise.all(Array.from({ length: 3_000 }, () => grant(replica)));
  await sleep(19_000);
  assert.deepEqual([checkpointed.length, new Set(checkpointed).size], [256, 256]);
});
