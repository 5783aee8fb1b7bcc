/**
 * What a process remembers of leases can be stale. It must never delete the keys of a live lease,
 * nor pile up: spec/LEASES.md.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import type { Store } from "../../proposals/ports.ts";
import { genesisLink } from "../../protocol/chain.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { firstMembers } from "../../protocol/members.ts";
import type { Epoch, InstanceId, Key, LeaseId, ReplicaId } from "../../protocol/types.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  bytes,
  createMemoryCluster,
  formed,
  kindOf,
  type MemoryCluster,
  until,
} from "../support/virtual-cluster.ts";

const timeoutMs = 30_000;
const HOUR_MS = 3_600_000;

async function grant(replica: Replica, ttlMs: number): Promise<LeaseId> {
  return (await replica.grantLease({ ttlMs, idempotencyKey: null, timeoutMs })).lease;
}

async function hold(cluster: MemoryCluster, key: string, ttlMs: number): Promise<LeaseId> {
  const lease = await grant(cluster.replica(1), ttlMs);
  const { outcome } = await cluster.propose(1, {
    kind: "attach",
    key: key as Key,
    lease,
    expect: null,
    value: bytes("held"),
  });
  assert.equal(kindOf(outcome), "written");
  return lease;
}

test("step 11a: a voter that reads a partial snapshot deletes no key of a live lease", async (t) => {
  const cluster = await formed(t, {
    datacenters: 1,
    limits: { leaseRescanMs: 0, leaseCheckMs: 20 },
  });
  const lease = await hold(cluster, "lock", HOUR_MS);
  const [record = null] = await cluster.process(1).store.read("lease", [lease]);
  await cluster.process(1).stop();
  const worker = await cluster.start(1, { loops: "sync" });
  // A snapshot stores keys before their leases. The server sees that state, and misses both the
  // start and the end of the transfer.
  await worker.store.transact((tx) => tx.put({ kind: "lease", id: lease, record: null }));
  let isTransferred = false;
  let rounds = 0;
  const wrap = (store: Store): Store => ({
    ...store,
    async read(kind, ids) {
      const records = await store.read(kind, ids);
      if (kind !== "lease" || !ids.includes(lease) || isTransferred) return records;
      await worker.store.transact((tx) => tx.put({ kind: "lease", id: lease, record }));
      isTransferred = true;
      return records;
    },
    recordIds(kind, page) {
      if (
        isTransferred &&
        kind === "lease" &&
        cluster.datacenter(1).processes[1]?.replica.report().problems.length === 0
      )
        rounds++;
      return store.recordIds(kind, page);
    },
  });
  const { replica } = await cluster.start(1, { store: wrap });
  await until("the server has finished several rounds as a voter", () => rounds > 3);
  // It first waits for its turn to take over the deletion (step 11c).
  await virtualClock.sleep(3 * cluster.limits.leaseTurnMs);
  assert.equal(await cluster.read(1, "lock"), "held");
  assert.deepEqual(await replica.renewLease({ lease, timeoutMs }), { ttlMs: HOUR_MS });
});

test("step 9: a renewal that succeeds while a voter prepares the end keeps the lease", async (t) => {
  const cluster = await createMemoryCluster({
    datacenters: 1,
    limits: { leaseRescanMs: 0, leaseCheckMs: 20, leaseTtlMsMin: 1, leaseGraceMs: 0 },
  });
  t.after(() => cluster.stop());
  await cluster.process(1).stop();
  let onRead = async (_ids: readonly string[]): Promise<void> => {};
  let onScan = async (): Promise<void> => {};
  const wrap = (store: Store): Store => ({
    ...store,
    read: (kind, ids) =>
      kind === "lease" ? onRead(ids).then(() => store.read(kind, ids)) : store.read(kind, ids),
    recordIds: (kind, page) =>
      kind === "lease"
        ? onScan().then(() => store.recordIds(kind, page))
        : store.recordIds(kind, page),
  });
  const { replica, store } = await cluster.start(1, { store: wrap });
  await cluster.begin();
  let [lease, renewed, survived]: [string, unknown, boolean | null] = ["", null, null];
  onRead = async (ids) => {
    if (!ids.includes(lease)) return;
    onRead = async () => {};
    renewed = await replica.renewLease({ lease: lease as LeaseId, timeoutMs });
    onScan = async () => {
      survived ??= (await store.read("lease", [lease]))[0] !== null;
    };
  };
  lease = await grant(replica, 300);
  await until(
    "the voter has finished the round in which the lease was due",
    () => survived !== null,
  );
  assert.deepEqual([renewed, survived], [{ ttlMs: 300 }, true]);
});

test("a server grants leases although another server of its datacenter ended all the earlier ones", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { leasesMax: 5 } });
  const one = cluster.replica(1);
  const two = (await cluster.start(1)).replica;
  await until("both serve", () => two.report().problems.length === 0);
  for (let i = 0; i < 20; i++)
    assert.equal(await two.endLease({ lease: await grant(one, HOUR_MS), timeoutMs }), true);
  // The limit, and the reserve of leases with a holder.
  for (let i = 0; i < 5 + 2; i++) await grant(one, HOUR_MS);
  await assert.rejects(grant(one, HOUR_MS), { code: "overloaded" });
});

/**
 * A process of replica 2 that has executed the grant of a lease, whose record another process has
 * dropped since.
 */
function rememberingLearner() {
  const { ctx, parts } = standaloneContext();
  const members = firstMembers({ name: "a", peerUrl: "", apiUrl: "", incarnation: null });
  const link = genesisLink({ voter: 1 as ReplicaId, members, format: 2 }, () => "");
  const self = 2 as ReplicaId;
  ctx.identity.replica = {
    clusterId: "",
    clusterName: "",
    self,
    incarnation: "",
    epoch: 1 as Epoch,
    frozen: false,
    reported: null,
  };
  ctx.identity.chain = [link];
  const { watch, scan, expiry, expiryClock } = parts.leases;
  scan.resetOnRoleChange();
  expiryClock.tick();
  ctx.onExecuted({
    instance: 1 as InstanceId,
    writes: [{ kind: "lease", id: "1".repeat(32), record: { ttlMs: HOUR_MS, renewals: 9 } }],
  });
  assert.equal(watch.live.size, 1);
  const promote = (): void => {
    ctx.identity.chain = [{ ...link, voters: [self] }];
  };
  return { watch, scan, expiry, promote };
}

test("step 10: a learner stops tracking a lease that another process has ended", async () => {
  const { watch, expiry } = rememberingLearner();
  await expiry.runRound();
  assert.deepEqual([watch.live.size, watch.ended.size], [0, 0]);
});

test("step 10a: a new voter does not time leases from its observations as a learner", () => {
  const { watch, scan, promote } = rememberingLearner();
  promote();
  scan.resetOnRoleChange();
  assert.equal(watch.live.size, 0);
});

test("L3: the keys of an expired lease do not wait behind a backlog of other ends", async (t) => {
  // At one lease per round, this backlog would take 100 s.
  const cluster = await formed(t, {
    datacenters: 1,
    limits: { leasesEndedAtOnce: 1, leaseTtlMsMin: 1 },
  });
  const replica = cluster.replica(1);
  const revoked = Array.from({ length: 200 }, async () =>
    replica.endLease({ lease: await grant(replica, HOUR_MS), timeoutMs }),
  );
  await Promise.all([...revoked, ...Array.from({ length: 200 }, () => grant(replica, 500))]);
  const lease = await hold(cluster, "lock", 1_500);
  await until("the key is gone", async () => (await cluster.local(1, "lock")) === null);
  assert.equal(await replica.lease(lease), null);
});

test("step 12: a revocation that fails after the lease has ended reports an unknown outcome", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const lease = await hold(cluster, "lock", HOUR_MS);
  await cluster.process(1).stop();
  const lost = new EpoxyError("notReady", "the store cannot be reached");
  const wrap = (store: Store): Store => ({
    ...store,
    leaseKeys: (id, page) => (id === lease ? Promise.reject(lost) : store.leaseKeys(id, page)),
  });
  const { replica } = await cluster.start(1, { store: wrap });
  await until("it serves", () => replica.report().problems.length === 0);
  await assert.rejects(replica.endLease({ lease, timeoutMs }), { code: "outcomeUnknown" });
  assert.equal(await replica.lease(lease), null);
});
