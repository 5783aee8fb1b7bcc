/**
 * RECONFIGURE step 0a for a list that the cluster has outgrown, in virtual time and without a
 * Temporal that could tell.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { restoreKeys } from "../../proposals/backup/restore.ts";
import { ownCandidate } from "../../server/routes/members/candidate.ts";
import { initCluster } from "../../server/routes/members/init.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed, set, until } from "../support/virtual-cluster.ts";
import { fakeDeps } from "./fake-replica.ts";

const urlOf = (number: number) => `http://site-${number}.test`;
const numberOf = (url: string) => Number(/\d+/.exec(url)?.[0]);

async function clusterOf(t: TestContext, datacenters: number) {
  const cluster = await formed(t, { datacenters });
  const depsOf = (number: number) => {
    const { replica, store } = cluster.process(number);
    return fakeDeps({
      limits: cluster.limits,
      formats: cluster.formats,
      clock: virtualClock,
      replica,
      store,
      datacenter: { name: `dc-${number}`, cluster: "test", apiUrl: `http://api-${number}.test` },
      formCluster: (self, others, purgeTombstones) =>
        replica.bootstrap({ clusterName: "test", ...self, others, purgeTombstones }),
    });
  };
  const peers = {
    candidateAt: (url) => ownCandidate(depsOf(numberOf(url))),
    initAt: (url, { step, ...request }) => initCluster(depsOf(numberOf(url)), peers, request, step),
  };
  const stop = async (...numbers: number[]) => {
    for (const number of numbers)
      for (const process of [...cluster.datacenter(number).processes]) await process.kill();
  };
  async function restart(number: number): Promise<void> {
    await stop(number);
    await cluster.start(number, { name: `worker ${number}`, loops: "sync" });
    await until("it has a worker", async () => (await peers.candidateAt(urlOf(number))).hasWorker);
  }
  return {
    cluster,
    clusterId: cluster.replica(1).report().clusterId,
    stop,
    restart,
    async loseDisks(numbers: number[], prepare = async (_disk) => {}) {
      await stop(...numbers);
      for (const number of numbers) {
        cluster.datacenter(number).disk = createMemoryDisk();
        await prepare(cluster.datacenter(number).disk);
        await restart(number);
      }
    },
    init(at: number, list: number[]) {
      const datacenters = list.map((number) => ({ name: `dc-${number}`, peerUrl: urlOf(number) }));
      return initCluster(depsOf(at), peers, { datacenters, single: list.length === 1 }, "route");
    },
  };
}

for (const [voters, list] of [
  [3, [1]],
  [5, [1, 2]],
  [7, [1, 2, 3]],
]) {
  test(`init forms no second cluster when the ${list.length} listed of ${voters} voters have lost their disks`, async (t) => {
    const { cluster, clusterId, loseDisks, init } = await clusterOf(t, voters);
    await cluster.propose(voters, set("owner", "first"));
    await loseDisks(list);
    for (const at of list) {
      const response = await init(at, list);
      assert.deepEqual([response.created, response.clusterId], [false, clusterId]);
      for (const number of list)
        assert.match(response.outside.join(), new RegExp(`epoxy members rejoin dc-${number}`));
    }
    for (const number of list)
      assert.equal((await cluster.replica(number).reportNow()).clusterId, null);
    assert.equal(await cluster.read(voters, "owner"), "first");
  });
}

test("init waits for the first heartbeat, however long the servers have been up", async (t) => {
  for (const upMs of [0, 60_000]) {
    const { cluster, clusterId, loseDisks, init } = await clusterOf(t, 5);
    for (const number of [1, 2]) cluster.isolate(number);
    await loseDisks([1, 2]);
    await virtualClock.sleep(upMs);
    assert.equal(cluster.replica(1).report().addressed, null);
    // The heartbeats that are in flight still have to time out.
    cluster.heal();
    const response = await init(2, [1, 2]);
    assert.deepEqual([response.created, response.clusterId], [false, clusterId]);
    await cluster.stop();
  }
});

test("one member that reaches one listed datacenter stops init", async (t) => {
  const { cluster, loseDisks, init } = await clusterOf(t, 5);
  cluster.isolate(1);
  for (const from of [3, 4]) cluster.partition(from, 2);
  await loseDisks([1, 2]);
  assert.equal((await init(1, [1, 2])).created, false);
});

test("members that have gone silent still stop init, until the listed datacenters are restarted", async (t) => {
  const { cluster, loseDisks, stop, restart, init } = await clusterOf(t, 5);
  await loseDisks([1, 2]);
  await virtualClock.sleep(cluster.limits.initListenMs);
  for (const number of [1, 2]) cluster.isolate(number);
  await virtualClock.sleep(60_000);
  assert.match(
    (await init(1, [1, 2])).outside.join(),
    /stop its remaining datacenters, and restart the listed ones/,
  );

  await stop(3, 4, 5);
  cluster.heal();
  for (const number of [1, 2]) await restart(number);
  assert.equal((await init(1, [1, 2])).created, true);
});

test("init starts over after all stores were emptied one after the other", async (t) => {
  const { cluster, loseDisks, init } = await clusterOf(t, 3);
  for (const number of [2, 1, 3]) {
    await virtualClock.sleep(cluster.limits.initListenMs);
    await loseDisks([number]);
  }
  assert.notEqual(cluster.replica(2).report().addressed, null);
  assert.equal((await init(3, [1, 2, 3])).created, true);
});

test("concurrent runs do not take each other's heartbeats for those of an old cluster", async (t) => {
  const { loseDisks, init } = await clusterOf(t, 3);
  await loseDisks([1, 2, 3]);
  const runs = [0, 0, 1, 300, 2_000, 4_990].map((ms, i) =>
    virtualClock.sleep(ms).then(() => init(1 + (i % 3), [1, 2, 3])),
  );
  const responses = await Promise.all(runs);
  assert.equal(new Set(responses.map(({ clusterId }) => clusterId)).size, 1);
  assert.deepEqual(
    [
      responses.filter(({ created }) => created).length,
      responses.flatMap(({ outside }) => outside),
    ],
    [1, []],
  );
});

test("a datacenter that stops responding during the wait fails the check", async (t) => {
  const { loseDisks, stop, init } = await clusterOf(t, 3);
  await loseDisks([1, 2, 3]);
  void virtualClock.sleep(1_000).then(() => stop(3));
  await assert.rejects(init(1, [1, 2, 3]), { code: "notReady", message: /dc-3 does not respond/ });
});

test("a restored backup forms a cluster although a survivor of the old one sends heartbeats", async (t) => {
  const { cluster, loseDisks, init } = await clusterOf(t, 3);
  await loseDisks([1]);
  await loseDisks([2], async (disk) => {
    const store = openMemoryStore({
      limits: cluster.limits,
      formats: cluster.formats,
      disk,
      processId: "restore",
    });
    async function* entries() {
      yield ["a", { value: bytes("restored"), version: 7 }, 0];
      return { restores: 0, floor: null };
    }
    await restoreKeys(entries(), {
      store,
      place: "memory",
      incarnation: "2".repeat(32),
      onProgress() {},
    });
  });
  await until("a heartbeat has arrived", () => cluster.replica(2).report().addressed !== null);
  assert.equal((await init(1, [1, 2])).restoredFrom, "dc-2");
});
