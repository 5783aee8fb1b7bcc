/**
 * Leases in a cluster of real replicas: spec/LEASES.md. test/sim/leases.slow.test.ts has the
 * schedules with faults.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { genesisLink } from "../../protocol/chain.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Epoch, InstanceId, Key, LeaseId, ReplicaId } from "../../protocol/types.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  bytes,
  codeOf,
  createMemoryCluster,
  formed,
  kindOf,
  until,
} from "../support/virtual-cluster.ts";

const one = 1 as ReplicaId;
const timeoutMs = 5_000;

test("a key is deleted with its lease, when that is revoked or expires", async (t) => {
  const cluster = await formed(t);
  const attach = async (datacenter: number, key: string, lease: LeaseId) =>
    kindOf(
      (
        await cluster.propose(datacenter, {
          kind: "attach",
          key: key as Key,
          lease,
          expect: null,
          value: bytes(key),
        })
      ).outcome,
    );

  const first = await cluster
    .replica(1)
    .grantLease({ ttlMs: 2_000, idempotencyKey: "grant", timeoutMs });
  const again = await cluster
    .replica(2)
    .grantLease({ ttlMs: 2_000, idempotencyKey: "grant", timeoutMs });
  assert.deepEqual(
    [again.lease, again.ttlMs],
    [first.lease, first.ttlMs],
    "the same request again",
  );
  assert.equal(await attach(2, "a", first.lease), "written");
  assert.equal(await attach(3, "b", first.lease), "written");
  assert.equal(
    (await cluster.replica(2).read("a" as Key, "linearizable", timeoutMs)).lease,
    first.lease,
  );
  assert.deepEqual((await cluster.replica(3).leaseKeys(first.lease, null, 10)).keys, ["a", "b"]);

  assert.equal(await cluster.replica(3).endLease({ lease: first.lease, timeoutMs }), true);
  assert.equal(await cluster.read(1, "a"), null);
  assert.equal(await cluster.read(2, "b"), null);
  assert.equal(await attach(1, "a", first.lease), "leaseNotFound");
  assert.equal(await cluster.replica(1).renewLease({ lease: first.lease, timeoutMs }), null);
  assert.equal(await cluster.replica(1).endLease({ lease: first.lease, timeoutMs }), false);

  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: 2_000, idempotencyKey: null, timeoutMs });
  await attach(1, "c", lease);
  for (let i = 0; i < 4; i++) {
    await virtualClock.sleep(1_000);
    assert.deepEqual(await cluster.replica(1 + (i % 3)).renewLease({ lease, timeoutMs }), {
      ttlMs: 2_000,
    });
  }
  assert.equal(await cluster.read(3, "c"), "c");
  const silentMs = virtualClock.monotonicMs();
  await until("the key is gone", async () => (await cluster.read(3, "c")) === null);
  const passedMs = virtualClock.monotonicMs() - silentMs;
  assert.ok(
    passedMs > 2_000 && passedMs < 2_000 + defaultLimits.leaseGraceMs + 1_500,
    `after ${passedMs} ms`,
  );
  assert.equal(await cluster.replica(2).lease(lease), null);
});

test("H11: a page that was read before a lease ended does not bring it back to a learner", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  await cluster.begin();
  const source = cluster.replica(1);
  const { lease } = await source.grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  await cluster.propose(1, {
    kind: "attach",
    key: "k" as Key,
    lease,
    expect: null,
    value: bytes("v"),
  });
  await cluster.join(2);
  // Two pages: the second one has the lease, and is read while the first one is stored. The changes
  // come before it.
  const names = cluster.datacenter(1).disk.state;
  Object.assign(cluster.limits, {
    snapshotPageEntries: names.indexOf(`l${lease}`),
    snapshotPagesTogether: 1,
  });
  const learner = cluster.replica(2);
  const first = await learner.learnPage({ source: one, cursor: "" });
  let { cursor, done } = await learner.learnPage({ source: one, cursor: first.cursor });
  assert.deepEqual([done, cluster.datacenter(2).disk.records.has(`l:${lease}`)], [false, false]);
  await virtualClock.sleep(200);
  assert.equal(await source.endLease({ lease, timeoutMs }), true);
  let problem: string | undefined;
  while (!done && problem === undefined)
    ({ cursor, done, problem } = await learner.learnPage({ source: one, cursor }));
  assert.equal(problem, undefined);
  assert.equal(cluster.datacenter(2).disk.records.has(`l:${lease}`), false);
  assert.equal(await cluster.process(2).store.digest(), await cluster.process(1).store.digest());
});

test("a lease has a bounded TTL and a limited number of keys", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  cluster.limits.leaseKeysMax = 3;
  const replica = cluster.replica(1);
  await assert.rejects(replica.grantLease({ ttlMs: 1, idempotencyKey: null, timeoutMs }), {
    code: "badRequest",
  });
  const { lease } = await replica.grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  const attach = (key: string) =>
    cluster.propose(1, { kind: "attach", key: key as Key, lease, expect: null, value: bytes("v") });
  for (const key of ["a", "a", "a", "a", "b", "c"]) await attach(key);
  await assert.rejects(attach("d"), { code: "tooLarge" });
});

test("step 3a: the keys of a full lease can be rewritten without a recount, and no other key can be added", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { leaseKeysMax: 3 } });
  let recounts = 0;
  const { replica } = await cluster.start(1, {
    store: (store) => ({
      ...store,
      leaseKeys(lease, page) {
        recounts++;
        return store.leaseKeys(lease, page);
      },
    }),
  });
  await until("it serves", () => replica.report().problems.length === 0);
  const { lease } = await replica.grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  const attach = (keys: string) => {
    const commands = [...keys].map(
      (key) =>
        ({ kind: "attach", key: key as Key, lease, expect: null, value: bytes(keys) }) as const,
    );
    return replica.propose({ commands, idempotencyKey: null, timeoutMs });
  };
  await attach("abc");
  for (const keys of ["a", "ab", "cc"]) await attach(keys);
  assert.deepEqual([await cluster.read(1, "c"), recounts], ["cc", 0]);
  await assert.rejects(attach("ad"), { code: "tooLarge" });
  assert.equal(recounts, 1);
});

test("step 3a: writes at the limit share recounts, and a full lease takes keys again after deletes", async (t) => {
  const max = 1_000;
  const cluster = await formed(t, { datacenters: 1, limits: { leaseKeysMax: max } });
  await cluster.process(1).stop();
  let recounts = null;
  const { replica } = await cluster.start(1, {
    store(store) {
      recounts = t.mock.method(store, "leaseKeys").mock;
      return store;
    },
  });
  await until("it serves", () => replica.report().problems.length === 0);
  const { lease } = await replica.grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  const attachOf = (key) => ({ kind: "attach", key, lease, expect: null, value: bytes("v") });
  const attach = (key) => codeOf(cluster.propose(1, attachOf(key)));
  const remove = (key) => cluster.propose(1, { kind: "delete", key });
  for (const half of ["a", "b"]) {
    const commands = Array.from({ length: max / 2 }, (_, i) => attachOf(`${half}/${i}`));
    await replica.propose({ commands, idempotencyKey: null, timeoutMs });
  }
  for (let i = 0; i < 50; i++) {
    await remove(`a/${i}`);
    assert.equal(await attach(`c/${i}`), "none");
  }
  assert.equal(recounts.callCount(), 5, "one for each hundredth of the limit");

  const refused = await Promise.all(Array.from({ length: 50 }, (_, i) => attach(`d/${i}`)));
  for (let i = 0; i < 50; i++) refused.push(await attach(`d/${i}`));
  assert.deepEqual([new Set(refused), recounts.callCount()], [new Set(["tooLarge"]), 6]);

  await remove("b/0");
  assert.deepEqual([await attach("d/0"), await attach("d/1")], ["none", "tooLarge"]);
  assert.equal(recounts.callCount(), 6);
  // Only a recount notices that a key was made permanent.
  await cluster.propose(1, { kind: "set", key: "b/1", value: bytes("v") });
  await virtualClock.sleep(500);
  assert.equal(await attach("d/1"), "none");
  // That recount lets the lease exceed its limit, and a delete still makes room.
  let next = 2;
  while ((await attach(`d/${next}`)) === "none") next++;
  await remove("b/2");
  assert.deepEqual([next, await attach(`d/${next}`)], [11, "none"]);
});

/** A lease at its limit of 4 keys, which a refusal has found full. */
async function fullLease(t) {
  const cluster = await formed(t, { datacenters: 1, limits: { leaseKeysMax: 4 } });
  const call = { idempotencyKey: null, timeoutMs };
  const { lease } = await cluster.replica(1).grantLease({ ttlMs: 60_000, ...call });
  const attachOf = (key) => ({ kind: "attach", key, lease, expect: null, value: bytes("v") });
  const attach = (...keys) =>
    codeOf(cluster.replica(1).propose({ commands: keys.map(attachOf), ...call }));
  assert.deepEqual([await attach("a", "b", "c", "d"), await attach("e")], ["none", "tooLarge"]);
  return { attach, remove: (key) => cluster.propose(1, { kind: "delete", key }) };
}

test("step 3a: a delete makes no room in a lease that is still over its limit", async (t) => {
  const { attach, remove } = await fullLease(t);
  await remove("a");
  assert.equal(await attach("e", "f", "g"), "none");
  await virtualClock.sleep(500);
  assert.equal(await attach("h"), "tooLarge");
  for (const key of ["b", "c"]) {
    await remove(key);
    assert.equal(await attach("h"), "tooLarge");
  }
  await remove("d");
  assert.equal(await attach("h"), "none");
});

test("step 3a: a rewrite does not take the room that a delete has made", async (t) => {
  const { attach, remove } = await fullLease(t);
  await remove("a");
  const codes = [await attach("b"), await attach("e"), await attach("f")];
  assert.deepEqual(codes, ["none", "none", "tooLarge"]);
});

test("step 3a: deletes do not let three datacenters grow a full lease without a bound", async (t) => {
  const cluster = await formed(t, { limits: { leaseKeysMax: 100 } });
  const call = { idempotencyKey: null, timeoutMs };
  const { lease } = await cluster.replica(1).grantLease({ ttlMs: 600_000, ...call });
  const propose = (at, commands) => codeOf(cluster.replica(at).propose({ commands, ...call }));
  const keys = async () => (await cluster.replica(1).leaseKeys(lease, null, timeoutMs)).keys;
  let made = 0;
  const attachOf = () => ({
    kind: "attach",
    key: `k${made++}`,
    lease,
    expect: null,
    value: bytes("v"),
  });
  const attach = (at, length) => propose(at, Array.from({ length }, attachOf));
  const remove = async (count) =>
    propose(
      1,
      (await keys()).slice(0, count).map((key) => ({ kind: "delete", key })),
    );
  for (const at of [1, 2, 3]) while ((await attach(at, 25)) === "none");
  await remove((await keys()).length - 100);
  for (let round = 0; round < 40; round++) {
    await remove(10);
    await virtualClock.sleep(200);
    for (const at of [1, 2, 3]) await attach(at, 9);
  }
  const { length } = await keys();
  assert.ok(90 <= length && length <= 300, `${length} keys`);
});

test("step 10a: a learner counts a TTL down, and expires nothing early once it is promoted", async (t) => {
  const cluster = await formed(t, { datacenters: 2, voters: 1, limits: { leaseRescanMs: 0 } });
  await cluster.process(2).stop();
  let onScan = async () => {};
  await cluster.start(2, {
    store: (store) => ({
      ...store,
      async recordIds(kind, page) {
        if (kind === "lease") await onScan();
        return store.recordIds(kind, page);
      },
    }),
  });
  await cluster.join(2);
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: 20_000, idempotencyKey: null, timeoutMs });
  const leftMs = async (datacenter) => (await cluster.replica(datacenter).lease(lease))?.leftMs;
  await virtualClock.sleep(15_000);
  assert.ok(Math.abs((await leftMs(2)) - 5_000) < 2_000, `${await leftMs(2)} ms`);

  // The voter's restart leaves the lease overdue at the learner alone.
  await cluster.process(1).stop();
  await cluster.start(1);
  await virtualClock.sleep(12_000);
  assert.equal(await leftMs(2), 0);
  // The promotion comes in the middle of a round.
  await new Promise((resolve) => {
    onScan = async () => {
      onScan = async () => {};
      await cluster.replica(1).changeVoters([1, 2], { timeoutMs });
      await virtualClock.sleep(1_000);
      resolve(cluster.replica(2).report().problems);
    };
  }).then((problems) => assert.deepEqual(problems, []));
  await virtualClock.sleep(1_500);
  assert.ok((await leftMs(2)) > 15_000, `${await leftMs(2)} ms`);
  await until("the lease has expired", async () => (await leftMs(2)) === undefined);
});

test("a recount of a lease's keys does not lose the keys of the request that causes it", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  cluster.limits.leaseKeysMax = 4;
  const replica = cluster.replica(1);
  const { lease } = await replica.grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  const attach = (keys: string) => {
    const commands = [...keys].map(
      (key) =>
        ({ kind: "attach", key: key as Key, lease, expect: null, value: bytes("v") }) as const,
    );
    return replica.propose({ commands, idempotencyKey: null, timeoutMs });
  };
  // The repeated key is counted twice, as after a retry.
  for (const keys of ["a", "a", "bcd"]) await attach(keys);
  await assert.rejects(attach("e"), { code: "tooLarge" });
});

test("step 8: time before a renewal was seen never counts toward its expiry, however seldom the peers respond", () => {
  const { ctx, parts, at } = standaloneContext();
  const lease = "1".repeat(32) as LeaseId;
  const self = one;
  const epoch = 1 as Epoch;
  const link = genesisLink(
    {
      format: defaultFormats.newest,
      voter: self,
      members: { coordinator: self, nextId: 4 as ReplicaId, members: [], removed: [] },
    },
    () => "",
  );
  ctx.identity.replica = {
    clusterId: "",
    clusterName: "",
    self,
    incarnation: "",
    epoch,
    frozen: false,
    reported: null,
  };
  ctx.identity.chain = [{ ...link, voters: [1, 2, 3] as ReplicaId[] }];
  ctx.votingGuard.setUnverifiedStorage(null);
  const markReachable = () => {
    ctx.health.getOrAdd(2 as ReplicaId).lastSeenMs = at.ms;
    ctx.health.getOrAdd(2 as ReplicaId).epoch = epoch;
  };
  const { watch, expiryClock } = parts.leases;
  const pass = (ms: number) => {
    for (const endMs = at.ms + ms; at.ms < endMs; at.ms += 100) expiryClock.tick();
  };
  for (let i = 0; i < 5; i++) {
    markReachable();
    pass(500);
    const countedMs = expiryClock.elapsedMs();
    pass(1_000);
    assert.equal(expiryClock.elapsedMs(), countedMs, "time counts only up to a quorum's reply");
  }
  assert.ok(expiryClock.elapsedMs() > 3_000, `${expiryClock.elapsedMs()} ms`);
  ctx.onExecuted({
    instance: 1 as InstanceId,
    writes: [{ kind: "lease", id: lease, record: { ttlMs: 2_000, renewals: 1 } }],
  });
  const seenMs = at.ms;
  markReachable();
  pass(1_500);
  markReachable();
  expiryClock.tick();
  const countedMs = expiryClock.elapsedMs() - (watch.live.get(lease)?.sinceMs ?? 0);
  assert.ok(countedMs > 0 && countedMs <= at.ms - seenMs, `${countedMs} ms of ${at.ms - seenMs}`);

  // The machine was suspended for an hour, and sees a renewal before it reads the clock.
  at.ms += 3_600_000;
  ctx.onExecuted({
    instance: 2 as InstanceId,
    writes: [{ kind: "lease", id: lease, record: { ttlMs: 2_000, renewals: 2 } }],
  });
  for (let i = 0; i < 5; i++) {
    markReachable();
    pass(1_000);
  }
  assert.ok(
    expiryClock.elapsedMs() - (watch.live.get(lease)?.sinceMs ?? 0) > 2_000,
    "the lease ends in time",
  );
});
