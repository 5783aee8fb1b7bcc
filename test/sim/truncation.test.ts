/** The schedules of spec/TRUNCATION.md. The simulator checks its invariants throughout. */
import assert from "node:assert/strict";
import { running } from "../../sim/datacenter.ts";
import { lose } from "../../sim/faults.ts";
import { BOUND, resyncs, story } from "./truncation-stage.ts";

story("below the bound, an absent voter catches up from the log in the same epoch", async (s) => {
  const epochs = s.ledger.chain.length;
  s.isolate(3);
  await s.write(12);
  await s.until("the prefix has passed the writes", () => s.datacenter(1).disk.open.length === 0);
  await s.pass(4_000);
  const { retainedBytes, boundBytes } = s.replica(1).report().log;
  assert.deepEqual([Math.floor(retainedBytes / 12 / 1_000), boundBytes], [2, BOUND]);
  s.cluster.network.healAll();
  await s.serves(3);
  await s.pass(3_000);
  assert.deepEqual(
    [s.ledger.chain.length, resyncs(s.world), s.replica(1).report().log.retainedBytes],
    [epochs, 0, 0],
  );
});

story(
  "no write fails while a voter misses twice the stores' capacity, and it returns by itself",
  async (s) => {
    for (const { disk } of s.cluster.datacenters)
      Object.assign(disk, { capacityBytes: 200_000, changesBytesMax: 30_000 });
    s.isolate(3);
    // Only the absent voter knows this instance.
    s.put(3).catch(() => {});
    await s.write(200);
    s.cluster.network.healAll();
    await s.serves(3, 1);
    assert.equal(resyncs(s.world), 1);
  },
  { encodes: true, limits: { logBytesMax: 2 ** 32 } },
);

story(
  "below format 9 the log is kept",
  async (s) => {
    await s.leaveBehind(3);
    assert.ok(s.mirror(1).instances.size >= 50);
    assert.equal(s.replica(1).report().log.boundBytes, null);
  },
  { newestFormat: 8 },
);

story(
  "step 3: nothing is truncated until a slow quorum has activated the next epoch",
  async (s) => {
    // This stands for a stall that begins just after the driver has checked for one.
    s.world.limits.stalledAfterMs = 0;
    const epochs = s.ledger.chain.length;
    s.isolate(3);
    const ends = [s.refuse(2, ({ kind }) => /commit|^accept|updateConfig/i.test(kind) && isLast)];
    let isLast = false;
    await s.write(19, [1]);
    // Voter 2 pre-accepts one more instance, helps to close the epoch, and never learns the
    // decision.
    isLast = true;
    ends.push(s.refuse(1, ({ kind }) => kind === "downloadInstances" || kind === "recover"));
    await s.put(1, "last");
    await s.until("1 activates", () => s.mirror(1).replica.epoch > epochs);
    s.isolate(2);
    for (const end of ends) end();
    await s.pass(16_000);
    assert.equal(s.mirror(2).replica.epoch, epochs);
    s.cluster.network.healAll();
    s.isolate(2);
    await s.until("3 leaves its epoch", () => s.mirror(3).replica.epoch !== epochs);
    lose(s.world, s.datacenter(1));
    s.cluster.network.healAll();
    await s.serves(2, 3);
  },
);

story(
  "step 4: the voters at a cut link end the epoch, although the first voter reaches everyone",
  async (s) => {
    s.cluster.network.partition(s.datacenter(2), s.datacenter(3));
    s.cluster.network.partition(s.datacenter(3), s.datacenter(2));
    const most = await s.write(110, [1]);
    assert.ok(most[2] < 70 && most[3] < 70, JSON.stringify(most));
    assert.equal(resyncs(s.world), 0);
  },
);

story(
  "step 4: a voter that responds but executes nothing is passed, and an idle cluster ends no epoch",
  async (s) => {
    const ends = [1, 2].map((number) =>
      s.refuse(number, ({ kind }, { from }) => from === 3 && /download|recover/.test(kind)),
    );
    ends.push(s.refuse(3, ({ kind }) => /commit|^accept/i.test(kind)));
    const most = await s.write(100);
    assert.ok(most[1] < 60 && most[3] < 60, JSON.stringify(most));
    await s.pass(6_000);
    const epochs = s.ledger.chain.length;
    await s.pass(15_000);
    assert.equal(s.ledger.chain.length, epochs);
    for (const end of ends) end();
    await s.serves(3);
  },
);

story("steps 4 and 8: a stalled join, and later the absent learner, fill no store", async (s) => {
  const ends = [1, 2, 3].map((number) => s.refuse(number, ({ kind }) => kind === "snapshotPage"));
  s.cluster.desired.wanted.set(s.cluster.addDatacenter().number, { voter: false });
  s.cluster.drive(s.datacenter(1));
  const isLevel = () =>
    s.mirror(4).keys.get("count")?.version === s.mirror(1).keys.get("count").version &&
    s.mirror(4).replica.epoch > 0;
  const stalled = await s.write(90);
  assert.ok(stalled[1] < 60 && stalled[4] < 20, JSON.stringify(stalled));
  for (const end of ends) end();
  await s.until("the learner joins", isLevel);
  s.isolate(4);
  assert.ok((await s.write(90))[1] < 60);
  s.cluster.network.healAll();
  await s.until("the learner returns", isLevel);
  assert.equal(resyncs(s.world), 1);
});

story("step 3: a learner with a small store truncates its own log", async (s) => {
  s.cluster.desired.wanted.set(s.cluster.addDatacenter().number, { voter: false });
  const driver = s.cluster.drive(s.datacenter(1));
  await s.until("the learner joins", () => driver.settled);
  for (const number of [1, 2]) s.datacenter(number).disk.capacityBytes = 2 ** 30;
  s.isolate(3);
  const most = await s.write(90);
  assert.ok(most[1] >= 90 && most[4] < 60, JSON.stringify(most));
});

story(
  "step 6: a voter resyncs without a quorum or Temporal, after the coordinator's datacenter is lost",
  async (s) => {
    await s.leaveBehind(3);
    lose(s.world, s.datacenter(1));
    s.cluster.temporal.isDown = true;
    s.cluster.network.healAll();
    await s.serves(2, 3);
    assert.equal(resyncs(s.world), 1);
  },
);

story(
  "step 6: one server drives the transfer, a workflow cannot cancel it, and it resumes after a crash",
  async (s) => {
    await s.leaveBehind(3);
    s.cluster.network.healAll();
    const copied = async () => (await running(s.datacenter(3))[0].store.read("copied", [""]))[0];
    await s.untilMidTransfer(3);
    const { copy } = await copied();
    await assert.rejects(s.replica(3).learnPage({ source: 1, cursor: "" }), /already transferring/);
    s.restart(3);
    await s.until("the transfer goes on", () => s.mirror(3).keys.has("k21"));
    assert.equal((await copied()).copy, copy);
    await s.serves(3);
  },
  {
    servers: 2,
    limits: { snapshotPageEntries: 1, processHeartbeatMs: 1_000, processGoneMs: 3_000 },
  },
);

story(
  "step 6: two of five resync, and change the source when it is lost",
  async (s) => {
    await s.leaveBehind(4, 5);
    s.cluster.network.healAll();
    await s.untilMidTransfer(4);
    const [{ transfer }] = await running(s.datacenter(4))[0].store.read("resync", [""]);
    const [survivor, ...others] = [1, 2, 3].sort(
      (a, b) => Number(a === transfer.source) - Number(b === transfer.source),
    );
    for (const number of others) lose(s.world, s.datacenter(number));
    await s.serves(survivor, 4, 5);
  },
  { replicas: 5, limits: { snapshotPageEntries: 1 } },
);

story(
  "step 6: a server that takes a transfer over waits only once for a source that is lost",
  async (s) => {
    await s.leaveBehind(3);
    s.cluster.network.healAll();
    await s.untilMidTransfer(3);
    const stored = async () =>
      (await running(s.datacenter(3))[0].store.read("resync", [""]))[0].transfer;
    const { source, driver } = await stored();
    s.isolate(source);
    s.restart(3);
    await s.pass(1_000);
    await s.until("the transfer is taken over", async () => (await stored()).driver !== driver);
    await s.pass(s.world.limits.downloadTimeoutMs + 2_000);
    assert.notEqual((await stored())?.source, source);
    await s.serves(3, 3 - source);
  },
  { limits: { snapshotPageEntries: 1 } },
);

story("step 7: a resynced voter has the instances that the other survivor lacks", async (s) => {
  await s.leaveBehind(3);
  const end = s.refuse(2, ({ kind }) => /commit/i.test(kind));
  s.cluster.network.healAll();
  await s.until("3 resyncs", () => s.mirror(3).progress === null);
  s.isolate(3);
  await s.put(1, "last");
  s.isolate(2);
  await s.pass(5_000);
  s.cluster.network.healAll();
  s.isolate(2);
  await s.until("3 is back", () => s.mirror(3).replica.epoch === s.ledger.chain.length);
  assert.equal(s.mirror(2).keys.has("last1"), false);
  lose(s.world, s.datacenter(1));
  end();
  s.cluster.network.healAll();
  await s.serves(2, 3);
});

story("step 9: the records below a snapshot's gap are pruned, also after a restart", async (s) => {
  await s.write(6);
  await s.leaveBehind(3);
  await s.write(60);
  // Under the small bound its backlog would be full, and it would ignore the Commits below.
  s.world.limits.logBytesMax *= 100;
  await s.until("3 has the new bound", () => s.replica(3).report().log.boundBytes > BOUND);
  s.cluster.network.healAll();
  await s.untilMidTransfer(3);
  const held = [1, 2].map((source) => s.refuse(source, ({ kind }) => kind === "snapshotChanges"));
  await s.put(1);
  await s.until("3 stores the Commit", () => s.mirror(3).instances.size > 0, 1_000);
  // It gets these writes only with its snapshot. A longer wait would restart the transfer, which
  // deletes the Commit.
  held.push(s.refuse(3, ({ kind }) => kind === "commit" || kind === "shortCommit"));
  const writes = [];
  for (let i = 0; i < 24; i++) {
    writes.push(s.put(1, `later${i}-`));
    await s.pass(30);
  }
  await Promise.all(writes);
  for (const release of held.slice(0, 2)) release();
  await s.until("3 is back", () => s.mirror(3).progress !== null);
  assert.ok(s.mirror(3).instances.size > 0);
  s.restart(3);
  await s.until("its log is empty", () => s.mirror(3).instances.size === 0, 15_000);
});
