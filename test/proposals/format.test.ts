/** A cluster moves to a newer format: RECONFIGURE steps 18 to 21. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { voterStateOf } from "../../protocol/epoch-fence.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { openMemoryStore } from "../../store/memory.ts";
import { formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const check = async () => {};
const reports = (cluster: MemoryCluster, ...datacenters: number[]) =>
  datacenters.map((datacenter) => cluster.replica(datacenter).report());

test("the voters go on as before in an epoch of the newer format, and learners follow", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3, newestFormat: 1 });
  await cluster.join(4);
  const { epoch } = cluster.replica(1).report();
  cluster.formats.newest = 2;
  assert.equal(await cluster.replica(2).upgradeFormat({ timeoutMs: 10_000, check }), epoch + 1);
  await until("all are there", () =>
    reports(cluster, 1, 2, 3, 4).every(({ format }) => format === 2),
  );
  assert.deepEqual(reports(cluster, 1)[0]?.voters, [1, 2, 3]);
  await cluster.propose(3, set("a", "1"));
  assert.equal(await cluster.read(1, "a"), "1");
  assert.equal(
    await cluster.replica(3).upgradeFormat({ timeoutMs: 10_000, check }),
    epoch + 1,
    "once is enough",
  );
});

test("a later change of the voters keeps the format", async (t) => {
  const cluster = await formed(t, { newestFormat: 1 });
  cluster.formats.newest = 2;
  await cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check });
  await cluster.replica(1).changeVoters([1, 2] as never, { timeoutMs: 10_000 });
  assert.deepEqual(
    reports(cluster, 1).map(({ format, voters }) => [format, voters]),
    [[2, [1, 2]]],
  );
});

test("an upgrade does not undo a change of voters that ends before it begins, and checks the members again", async (t) => {
  const cluster = await formed(t, { newestFormat: 1 });
  cluster.formats.newest = 2;
  let requests = 0;
  const change = async () => {
    if (++requests === 1)
      await cluster.replica(1).changeVoters([1, 2] as never, { timeoutMs: 10_000 });
  };
  await cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check: change });
  const { format, voters } = cluster.replica(1).report();
  assert.deepEqual([format, voters, requests], [2, [1, 2], 2]);
});

test("nothing changes where a process does not know the format", async (t) => {
  const cluster = await formed(t, { newestFormat: 1 });
  const before = reports(cluster, 1, 2, 3).map(({ epoch, format }) => [epoch, format]);
  cluster.formats.newest = 2;
  const refusal = new EpoxyError("notReady", "dc-3 does not know it");
  const refuse = () => Promise.reject(refusal);
  await assert.rejects(
    cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check: refuse }),
    refusal,
  );
  assert.deepEqual(
    reports(cluster, 1, 2, 3).map(({ epoch, format }) => [epoch, format]),
    before,
  );
  await cluster.propose(3, set("a", "1"));
});

test("a replica refuses to upgrade the cluster before it has joined", async (t) => {
  const cluster = await formed(t, { datacenters: 2, voters: 1 });
  await assert.rejects(cluster.replica(2).upgradeFormat({ timeoutMs: 10_000, check }), {
    code: "notReady",
    message: /is joining/,
  });
});

test("a new cluster begins with the newest format", async (t) => {
  const cluster = await formed(t, { newestFormat: 2 });
  assert.deepEqual(
    reports(cluster, 1, 2, 3).map(({ format }) => format),
    [2, 2, 2],
  );
});

describe("a process of an older build", () => {
  test("does not start any more, and says why in one line", async (t) => {
    const cluster = await formed(t, { newestFormat: 1 });
    cluster.formats.newest = 2;
    await cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check });
    await until("datacenter 3 is there", () => reports(cluster, 3)[0]?.format === 2);
    await cluster.process(3).stop();
    cluster.formats.newest = 1;
    await assert.rejects(cluster.start(3), {
      name: "EpoxyError",
      code: "notReady",
      message: /^the cluster has format 2, and this build/,
    });
    cluster.formats.newest = 2;
    await cluster.process(3).stop();
    await cluster.start(3);
    await until("datacenter 3 is back", () => reports(cluster, 3)[0]?.problems.length === 0);
  });

  test("stops participating if it was started before the upgrade", async (t) => {
    const cluster = await formed(t, { newestFormat: 1 });
    const older = openMemoryStore({
      disk: cluster.datacenter(3).disk,
      processId: "older",
      formats: { newest: 1 },
    });
    assert.equal(await older.transact((tx) => voterStateOf(tx)?.voter), true);
    cluster.formats.newest = 2;
    await cluster.replica(1).upgradeFormat({ timeoutMs: 10_000, check });
    await until("datacenter 3 is there", () => reports(cluster, 3)[0]?.format === 2);
    // Each vote begins with this step. What the store had in memory from before is no longer
    // enough.
    await assert.rejects(
      older.transact((tx) => {
        const standing = voterStateOf(tx);
        tx.put({
          kind: "slots",
          id: "",
          record: { next: 1 as never, epoch: standing?.replica.epoch as never },
        });
      }),
      { name: "MalformedError" },
    );
  });
});

test("the processes of a datacenter are known by their heartbeats, until they exit", async (t) => {
  const cluster = await formed(t, { limits: { processHeartbeatMs: 50, processGoneMs: 600 } });
  const names = () =>
    reports(cluster, 3)[0]
      ?.processes.map(({ name }) => name)
      .sort();
  const [first] = cluster.datacenter(3).processes;
  const worker = await cluster.start(3, { loops: "sync", name: "worker" });
  const killed = await cluster.start(3, { loops: "sync", name: "killed" });
  await until("all three are known", () => names()?.join() === "killed,site-3,worker");
  assert.equal(first?.replica.report().processes[0]?.format, defaultFormats.newest);
  await worker.stop();
  await until("one that exited is dropped at once", () => names()?.join() === "killed,site-3");
  await killed.kill();
  await until("one that was killed is dropped", () => names()?.join() === "site-3");
});
