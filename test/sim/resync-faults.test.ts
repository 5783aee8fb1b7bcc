/**
 * A member that was left behind returns under load, beside a learner, or into a second fault
 * (TRUNCATION steps 6 and 8).
 */
import assert from "node:assert/strict";
import { running } from "../../sim/datacenter.ts";
import { lose } from "../../sim/faults.ts";
import { resyncs, story } from "./truncation-stage.ts";

story(
  "a returning voter does not fill its store with the log of later epochs",
  async (s) => {
    await s.leaveBehind(3);
    Object.assign(s.datacenter(3).disk, { capacityBytes: 120_000, changesBytesMax: 10_000 });
    s.cluster.network.healAll();
    await s.write(70);
    const commits = [...s.mirror(3).instances.values()].filter(
      ({ phase }) => phase === "committed",
    );
    assert.ok(commits.length < 15, `${commits.length} commits are stored`);
    await s.serves(3);
  },
  { encodes: true, limits: { leftBehindMs: 16_000 } },
);

story(
  "a transfer resumes after a partition from all sources",
  async (s) => {
    await s.leaveBehind(3);
    s.cluster.network.healAll();
    const transferId = async () =>
      (await running(s.datacenter(3))[0].store.read("copied", [""]))[0].copy;
    await s.untilMidTransfer(3);
    const before = await transferId();
    s.isolate(3);
    await s.pass(30_000);
    s.cluster.network.healAll();
    await s.until("the transfer goes on", () => s.mirror(3).keys.has("k21"));
    assert.equal(await transferId(), before);
    await s.serves(3);
  },
  { limits: { snapshotPageEntries: 1 } },
);

story(
  "a voter takes no snapshot from a learner that has truncated what the other voter lacks",
  async (s) => {
    s.cluster.desired.wanted.set(s.cluster.addDatacenter().number, { voter: false });
    const driver = s.cluster.drive(s.datacenter(1));
    await s.until("the learner joins", () => driver.settled);
    await s.leaveBehind(3);
    for (const number of [1, 2]) s.datacenter(number).disk.capacityBytes = 2 ** 30;
    const end = s.refuse(2, ({ kind }) => /commit/i.test(kind));
    await s.put(1, "last");
    s.isolate(2);
    // Only the learner has no known capacity, so only its bound falls.
    s.world.limits.logBytesMax = 1_000;
    await s.pass(35_000);
    assert.deepEqual(
      [s.mirror(2).keys.has("last1"), s.mirror(4).keys.has("last1"), s.mirror(4).instances.size],
      [false, true, 0],
    );
    lose(s.world, s.datacenter(1));
    s.cluster.network.healAll();
    s.isolate(2);
    await s.pass(10_000);
    end();
    s.cluster.network.healAll();
    await s.serves(2, 3);
    assert.deepEqual([(await s.read(2, "last1")).version, resyncs(s.world)], [1, 1]);
  },
);

story(
  "two running servers and a worker resync twice, while a voter is added and another one is demoted",
  async (s) => {
    await s.leaveBehind(3);
    s.cluster.network.healAll();
    await s.serves(3);
    await s.leaveBehind(3);
    s.cluster.network.healAll();
    await s.until("3 resyncs", () => s.mirror(3).progress === null);
    s.cluster.desired.wanted.set(s.cluster.addDatacenter().number, { voter: true });
    s.cluster.desired.wanted.set(2, { voter: false });
    const driver = s.cluster.drive(s.datacenter(1));
    await s.until("the voters have changed", () => driver.settled);
    lose(s.world, s.datacenter(1));
    await s.serves(3, 4);
    const states = await Promise.all(
      running(s.datacenter(3)).map(({ replica }) => replica.read("count", "linearizable", 5_000)),
    );
    assert.deepEqual([states.map(({ version }) => version), resyncs(s.world)], [[105, 105], 2]);
  },
  { servers: 2, worker: true, limits: { snapshotPageEntries: 1 } },
);
