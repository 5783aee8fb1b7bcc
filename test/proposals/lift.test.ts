/** The voters lift a cluster of an older format to the base format: RECONFIGURE step 20a. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BASE_FORMAT } from "../../protocol/format.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set, until } from "../support/virtual-cluster.ts";

const VOTERS = [1, 2, 3];
/** Several attempts to lift. */
const WHILE_MS = 30_000;

async function startUpgraded(cluster, datacenters) {
  for (const at of datacenters) await cluster.start(at, { formats: { newest: BASE_FORMAT } });
}

async function upgrade(cluster, datacenters) {
  for (const at of datacenters) await cluster.process(at).stop();
  await startUpgraded(cluster, datacenters);
}

const untilLifted = (cluster, datacenters) =>
  until(
    `${datacenters} serve in the base format`,
    () =>
      datacenters
        .map((at) => cluster.replica(at).report())
        .every(({ format, problems }) => format === BASE_FORMAT && problems.length === 0),
    WHILE_MS,
  );

test("three voters that lift at once end one epoch, and no write fails meanwhile", async (t) => {
  const cluster = await formed(t, { newestFormat: 1 });
  cluster.intercept(() => 30);
  const { epoch } = cluster.replica(1).report();
  cluster.formats.newest = BASE_FORMAT;
  const writes = [];
  for (let i = 0; i < 60; i++, await virtualClock.sleep(50))
    writes.push(codeOf(cluster.propose(VOTERS[i % 3], set(`k${i}`, "v"))));
  assert.deepEqual(new Set(await Promise.all(writes)), new Set(["none"]));
  await untilLifted(cluster, VOTERS);
  await virtualClock.sleep(WHILE_MS);
  const after = cluster.replica(1).report();
  assert.deepEqual([after.epoch, after.voters, after.purgesTombstones], [epoch + 1, VOTERS, false]);
});

test("a cluster that purges tombstones still does after the lift", async (t) => {
  const cluster = await formed(t, { newestFormat: 5 });
  await cluster
    .replica(1)
    .upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  await upgrade(cluster, VOTERS);
  await untilLifted(cluster, VOTERS);
  assert.equal(cluster.replica(1).report().purgesTombstones, true);
});

test("a build that knows a later format lifts only to the base format", async (t) => {
  const cluster = await formed(t, { newestFormat: 8 });
  cluster.formats.newest = BASE_FORMAT + 1;
  await virtualClock.sleep(WHILE_MS);
  assert.equal(cluster.replica(1).report().format, BASE_FORMAT);
});

test("one voter does not lift beside two that lack the base format, so writes go on", async (t) => {
  const cluster = await formed(t, { newestFormat: 8 });
  const { epoch } = cluster.replica(1).report();
  cluster.intercept(({ to, request }) =>
    to !== 3 && request.kind === "storeFull" ? "refused" : "deliver",
  );
  await upgrade(cluster, [3]);
  await virtualClock.sleep(WHILE_MS);
  for (const at of VOTERS) {
    assert.equal(cluster.replica(at).report().epoch, epoch);
    assert.equal(await codeOf(cluster.propose(at, set("k", "v"))), "none");
  }
});

test("a lost voter and a lost learner do not delay the lift, and follow it later", async (t) => {
  const cluster = await formed(t, { newestFormat: 8, datacenters: 4, voters: 3 });
  await cluster.join(4);
  for (const at of [3, 4]) await cluster.process(at).stop();
  await upgrade(cluster, [1, 2]);
  await untilLifted(cluster, [1, 2]);
  await cluster.propose(1, set("k", "lifted"));
  await startUpgraded(cluster, [3, 4]);
  await until(
    "both have the write",
    async () =>
      (await cluster.local(3, "k")) === "lifted" && (await cluster.local(4, "k")) !== null,
    WHILE_MS,
  );
  assert.deepEqual(
    [3, 4].map((at) => cluster.replica(at).report().format),
    [BASE_FORMAT, BASE_FORMAT],
  );
});

test("an epoch that an older build left frozen is lifted", async (t) => {
  const cluster = await formed(t, { newestFormat: 8 });
  await cluster.propose(1, set("k", "before"));
  cluster.intercept(({ request }) => (request.kind === "closePrepare" ? "lost" : "deliver"));
  void codeOf(cluster.replica(1).changeVoters([1, 2], { timeoutMs: 2_000 }));
  await until("it is frozen", () => cluster.replica(2).report().frozenEpoch !== null);
  for (const at of VOTERS) await cluster.process(at).kill();
  cluster.intercept(null);
  await startUpgraded(cluster, VOTERS);
  await untilLifted(cluster, VOTERS);
  await cluster.propose(2, set("later", "v"));
  assert.equal(await cluster.read(3, "k"), "before");
});

for (const full of [VOTERS, [2, 3]])
  test(`with full stores at ${full}, deletes go on, and the lift ends once there is room`, async (t) => {
    const cluster = await formed(t, { newestFormat: 8 });
    for (let i = 0; i < 10; i++) await cluster.propose(1, set(`k${i}`, "x".repeat(50_000)));
    const setCapacity = (bytes) => {
      for (const at of full) cluster.datacenter(at).disk.capacityBytes = bytes;
    };
    setCapacity(200_000);
    await upgrade(cluster, VOTERS);
    await virtualClock.sleep(WHILE_MS);
    assert.notEqual(await codeOf(cluster.propose(2, set("more", "v"))), "none");
    assert.equal(await codeOf(cluster.propose(2, { kind: "delete", key: "k0" })), "none");
    setCapacity(null);
    await untilLifted(cluster, VOTERS);
    await cluster.propose(2, set("more", "v"));
  });

test("a lease of more than an hour is granted before the lift, and keeps its key", async (t) => {
  const cluster = await formed(t, { newestFormat: 1 });
  const grant = { ttlMs: 7_200_000, idempotencyKey: null, timeoutMs: 5_000 };
  const { lease } = await cluster.replica(1).grantLease(grant);
  await cluster.propose(1, { ...set("k", "v"), kind: "attach", lease, expect: null });
  await upgrade(cluster, VOTERS);
  await untilLifted(cluster, VOTERS);
  assert.equal((await cluster.replica(2).read("k", "linearizable", 5_000)).lease, lease);
});
