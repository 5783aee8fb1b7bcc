/**
 * A change of voters whose driver dies, has a rival, or runs under load: RECONFIGURE steps 4 to 12.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId, slotOf } from "../../protocol/ids.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { InstanceId, ReplicaId, Slot } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const [one, two, three] = [1, 2, 3] as ReplicaId[] as [ReplicaId, ReplicaId, ReplicaId];

const epochOf = (cluster: MemoryCluster, datacenter: number): number =>
  cluster.replica(datacenter).report().epoch;
const serves = (cluster: MemoryCluster, datacenter: number): boolean =>
  cluster.replica(datacenter).report().problems.length === 0 &&
  !cluster.replica(datacenter).report().frozen;

/**
 * The moment at which the driver, datacenter 1, is killed: at its first message of this kind to
 * another datacenter.
 */
const deaths: readonly {
  readonly name: string;
  readonly at: PeerRequest["kind"];
  readonly after: number;
}[] = [
  { name: "before anybody else is frozen", at: "freeze", after: 0 },
  { name: "when one of the others is frozen", at: "freeze", after: 1 },
  { name: "when all are frozen", at: "closePrepare", after: 0 },
  { name: "when one has promised", at: "closePrepare", after: 1 },
  { name: "when all have promised", at: "closeAccept", after: 0 },
  { name: "when one has accepted the link", at: "closeAccept", after: 1 },
  { name: "when the link is decided and nobody knows", at: "updateConfig", after: 0 },
];

describe("a membership change survives the death of its driver", () => {
  for (const { name, at, after } of deaths) {
    test(name, async (t) => {
      const cluster = await formed(t);
      await cluster.propose(2, set("a", "before"));
      let seen = 0;
      let isDead = false;
      cluster.intercept(({ from, request }) => {
        if (from !== 1) return "deliver";
        if (request.kind === at && seen++ >= after) isDead = true;
        return isDead ? "lost" : "deliver";
      });
      void cluster
        .replica(1)
        .changeVoters([one, two], { timeoutMs: 20_000 })
        .catch(() => {});
      await until("the driver is dead", () => isDead);
      await cluster.process(1).kill();
      cluster.intercept(null);
      // Not all of these deaths leave anybody frozen; where one does, the voters left end the epoch
      // by themselves. Where the driver's own link, without replica 3, is the one that was
      // accepted, 2 waits for the other voter.
      await until(
        "the epoch has ended",
        () =>
          !cluster.replica(2).report().voters.includes(three) ||
          (serves(cluster, 2) && serves(cluster, 3) && epochOf(cluster, 2) === epochOf(cluster, 3)),
        20_000,
      );
      await cluster.start(1);
      await until(
        "datacenter 1 is back",
        () => serves(cluster, 1) && epochOf(cluster, 1) === epochOf(cluster, 2),
      );
      await until(
        "writes go on",
        async () => (await codeOf(cluster.propose(2, set("a", "after"), 5_000))) === "none",
      );
      assert.equal(await cluster.read(1, "a"), "after");
      await cluster.replica(1).changeVoters([one, two], { timeoutMs: 10_000 });
      assert.deepEqual(cluster.replica(1).report().voters, [1, 2]);
      assert.equal(await cluster.read(2, "a"), "after");
    });
  }
});

test("two concurrent drivers with different targets end on one chain, and both get the true result", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const wishes = [
    cluster.replica(1).changeVoters([one, two, three, 4 as ReplicaId], { timeoutMs: 15_000 }),
    cluster.replica(2).changeVoters([one, two], { timeoutMs: 15_000 }),
  ];
  await Promise.allSettled(wishes);
  await until("one chain", async () => {
    const chains = await Promise.all(
      [1, 2].map((datacenter) => cluster.replica(datacenter).chain()),
    );
    return (
      chains[0]?.at(-1)?.hash === chains[1]?.at(-1)?.hash &&
      serves(cluster, 1) &&
      serves(cluster, 2)
    );
  });
  const chains = await Promise.all(
    [1, 2, 3, 4].map((datacenter) => cluster.replica(datacenter).chain()),
  );
  for (const chain of chains) {
    for (const [i, link] of chain.entries())
      assert.equal(link.hash, chains[0]?.[i]?.hash, `link ${i + 1}`);
  }
  for (const datacenter of [1, 2, 3, 4]) assert.deepEqual(cluster.process(datacenter).fatal, []);
});

test("requests that wait through the pause use one slot each, and all get a response", async (t) => {
  const cluster = await formed(t);
  await cluster.propose(1, set("a", "0"));
  const before = await cluster.propose(1, set("a", "1"));
  // The close is not broadcast, so all stay frozen for a while.
  cluster.intercept(({ request }) =>
    request.kind === "closeAccept" || request.kind === "closePrepare" ? "lost" : "deliver",
  );
  const changed = cluster.replica(2).changeVoters([one, two, three], { timeoutMs: 20_000 });
  const again = cluster.replica(2).changeVoters([one, two], { timeoutMs: 20_000 });
  await until("datacenter 1 is frozen", () => cluster.replica(1).report().frozen);
  const waiting = Array.from({ length: 20 }, (_, i) =>
    codeOf(cluster.propose(1, set(`k${i}`, "x"), 15_000)),
  );
  await virtualClock.sleep(2_000);
  cluster.intercept(null);
  assert.deepEqual(new Set(await Promise.all(waiting)), new Set(["none"]));
  await Promise.allSettled([changed, again]);
  const after = await cluster.propose(1, set("a", "2"));
  const used = slotOf(after.instance) - slotOf(before.instance);
  assert.ok(used <= 64, `${used} slots for 21 proposals`);
});

test("a voter broadcasts its own instances that the epoch's end made Nops, so its next write has them below its floor", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const reported = new Set<InstanceId>();
  cluster.intercept(({ from, to, request }) => {
    if (request.kind === "commit" && request.value === "nop") reported.add(request.id);
    return from === to ? "deliver" : from === 3 || to === 3 ? 150 : 5;
  });
  let isBusy = true;
  const writers = Array.from({ length: 6 }, async (_, i) => {
    while (isBusy) await cluster.propose(3, set(`k${i}`, "x"), 20_000);
  });
  await virtualClock.sleep(500);
  await cluster.replica(1).changeVoters([one, two, three, 4 as ReplicaId], { timeoutMs: 10_000 });
  isBusy = false;
  await Promise.all(writers);
  const records = await Promise.all(
    Array.from({ length: 500 }, (_, i) =>
      cluster.replica(3).instance(instanceId(three, (i + 1) as Slot)),
    ),
  );
  const undecided = records.flatMap((record) => (record?.value === "nop" ? [record.id] : []));
  assert.notDeepEqual(undecided, []);
  assert.deepEqual(
    undecided.filter((id) => !reported.has(id)),
    [],
  );
});

test("a write during a freeze gets 503 at its timeout, or sooner if the quorum is lost", async (t) => {
  const cluster = await formed(t);
  cluster.intercept(({ request }) =>
    request.kind === "closeAccept" || request.kind === "closePrepare" ? "lost" : "deliver",
  );
  void cluster
    .replica(2)
    .changeVoters([one, two], { timeoutMs: 20_000 })
    .catch(() => {});
  await until("datacenter 1 is frozen", () => cluster.replica(1).report().frozen);
  assert.equal(await codeOf(cluster.propose(1, set("a", "1"), 700)), "reconfiguring");
  for (const datacenter of [2, 3]) cluster.isolate(datacenter);
  const startMs = virtualClock.monotonicMs();
  assert.equal(await codeOf(cluster.propose(1, set("a", "1"), 20_000)), "noQuorum");
  assert.ok(virtualClock.monotonicMs() - startMs < defaultLimits.quorumLostMs + 500);
});

test("more voters than an epoch can have are refused before anything is frozen", async (t) => {
  const cluster = await formed(t);
  const tooMany = Array.from({ length: fixedLimits.votersMax + 1 }, (_, i) => (i + 1) as ReplicaId);
  for (const voters of [tooMany, []])
    assert.equal(
      await codeOf(cluster.replica(1).changeVoters(voters, { timeoutMs: 5_000 })),
      "badRequest",
    );
  for (const datacenter of [1, 2, 3])
    assert.deepEqual([epochOf(cluster, datacenter), serves(cluster, datacenter)], [2, true]);
});

test("a slot far above all others, which only a faulty peer would name, does not keep an epoch from ending", async (t) => {
  const cluster = await formed(t);
  const commit = { kind: "commit", epoch: 2 } as const;
  const far = {
    ...commit,
    id: instanceId(two, (2 ** 39) as Slot),
    value: "nop",
    deps: { floor: [], explicit: [] },
  };
  const value = { seq: 1, entries: [{ commands: [set("b", "1")], idempotency: null }] };
  const onFar = {
    ...commit,
    id: instanceId(two, 50 as Slot),
    value,
    deps: { floor: [[three, 2 ** 39]], explicit: [] },
  };
  for (const datacenter of [1, 3])
    await cluster.replica(datacenter).handle({
      header: cluster.replica(2).header(datacenter as ReplicaId),
      requests: [far, onFar] as never,
    });
  await cluster.replica(1).changeVoters([one, two], { timeoutMs: 10_000 });
  await until(
    "the next epoch",
    () => serves(cluster, 1) && serves(cluster, 2) && epochOf(cluster, 2) === 3,
  );
  await cluster.propose(2, set("a", "goes on"));
  assert.equal(await cluster.read(1, "a"), "goes on");
});

for (const { how, ms } of [
  { how: "that cannot be reached", ms: defaultLimits.suspectMs + 1_000 },
  { how: "of which one has just died and is not suspected yet", ms: 50 },
])
  test(`RECONFIGURE 3a: no epoch is closed for voters ${how}`, async (t) => {
    const cluster = await formed(t);
    cluster.isolate(3);
    await virtualClock.sleep(ms);
    const before = await cluster.replica(1).chain();
    assert.equal(
      await codeOf(cluster.replica(1).changeVoters([one, three], { timeoutMs: 5_000 })),
      "noQuorum",
    );
    assert.deepEqual(await cluster.replica(1).chain(), before);
    assert.deepEqual(
      [1, 2].map((datacenter) => cluster.replica(datacenter).report().frozen),
      [false, false],
    );
    await cluster.propose(1, set("a", "still"));
    // With a reachable voter in its place, the change proceeds.
    await cluster.replica(1).changeVoters([one, two], { timeoutMs: 10_000 });
  });

test("RECONFIGURE 3a: no epoch is closed for a voter that has much to catch up with", async (t) => {
  const cluster = await formed(t, { limits: { lagMax: 20 } });
  // It is reachable, but receives no commits.
  cluster.intercept(({ from, to, request }) =>
    (to === 3 && request.kind === "commit") || (from === 3 && request.kind === "downloadInstances")
      ? "lost"
      : "deliver",
  );
  for (let i = 0; i < 40; i++) await cluster.propose(1, set(`k${i}`, "x"));
  await until(
    "1 knows",
    () =>
      (cluster
        .replica(1)
        .report()
        .peers.find(({ id }) => id === 3)?.lag ?? 0) > 20,
  );
  assert.equal(
    await codeOf(cluster.replica(1).changeVoters([one, three], { timeoutMs: 5_000 })),
    "noQuorum",
  );
  assert.equal(cluster.replica(1).report().frozen, false);
  cluster.intercept(null);
  await until(
    "3 has caught up",
    () =>
      (cluster
        .replica(1)
        .report()
        .peers.find(({ id }) => id === 3)?.lag ?? 99) < 20,
    20_000,
  );
  await cluster.replica(1).changeVoters([one, three], { timeoutMs: 10_000 });
});
