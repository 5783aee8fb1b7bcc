/**
 * What replicas believe of each other: which are reachable, whose storage is verified, and which
 * were removed.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId, ownerOf, slotOf } from "../../protocol/ids.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key, Members, ReplicaId, Slot } from "../../protocol/types.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { createMemoryDisk } from "../../store/memory.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const problemsOf = (cluster: MemoryCluster, datacenter: number): string =>
  cluster.replica(datacenter).report().problems.join("; ");

describe("a broken invariant", () => {
  test("is reported once to the code that started the replica, and refused to the peer", async (t) => {
    const cluster = await formed(t);
    const { instance } = await cluster.propose(1, set("a", "1"));
    await until("datacenter 2 has it", async () => (await cluster.local(2, "a")) === "1");
    const record = await cluster.replica(1).instance(instance);
    const forged = {
      kind: "commit",
      id: instance,
      epoch: record?.epoch ?? 1,
      value: "nop",
      deps: { floor: [], explicit: [] },
    } as never;
    const { replies } = await cluster
      .replica(2)
      .handle({ header: cluster.replica(1).header(2 as ReplicaId), requests: [forged] });
    assert.ok(replies[0]?.kind === "refused");
    assert.equal(replies[0].code, "contradiction");
    const reported = cluster.process(2).fatal.splice(0);
    assert.equal(reported.length, 1);
    assert.match(String(reported[0]), /two values committed/);
  });
});

describe("failure detection", () => {
  test("one unreachable datacenter does not make the others suspect each other", async (t) => {
    const cluster = await formed(t);
    cluster.isolate(3);
    const endMs = virtualClock.monotonicMs() + 6_000;
    while (virtualClock.monotonicMs() < endMs) {
      const two = cluster
        .replica(1)
        .report()
        .peers.find(({ id }) => id === 2);
      assert.ok(
        (two?.lastSeenMs ?? Infinity) < defaultLimits.suspectMs,
        `datacenter 2 was last seen ${two?.lastSeenMs} ms ago`,
      );
      await virtualClock.sleep(50);
    }
  });

  test("the oldest open instance holds back the global floor, even if the open instances span several pages", async (t) => {
    const cluster = await formed(t);
    Object.assign(cluster.limits, { pageEntriesMax: 2, ...backlogLimits(2) });
    // Nothing of datacenter 1 can be decided, and the first of its instances holds the floor back.
    cluster.intercept(({ from, request }) =>
      from === 1 && request.kind === "preAccept" ? "lost" : "deliver",
    );
    const pending = Array.from({ length: 9 }, (_, i) =>
      codeOf(cluster.propose(1, set(`k${i}`, "1"), 3_000)),
    );
    for (let i = 0; i < 5; i++) await cluster.propose(2, set(`other${i}`, "1"));
    await virtualClock.sleep(1_500);
    const [progress] = await cluster.process(2).store.read("progress", [""]);
    const first = await cluster
      .replica(1)
      .instance(instanceId(1 as ReplicaId, firstOpen(cluster) as never));
    const held = first?.initDeps?.floor.find(([column]) => column === 2)?.[1] ?? 0;
    const floor = progress?.globalFloor.find(([column]) => column === 2)?.[1] ?? 0;
    assert.ok(floor <= held, `the floor of column 2 is ${floor}, held back at ${held}`);
    cluster.intercept(null);
    await Promise.all(pending);
  });
});

function firstOpen(cluster: MemoryCluster): number {
  const members = cluster
    .datacenter(1)
    .disk.open.map(
      (member) => [...member].reduce((id, char) => id * 256 + char.charCodeAt(0), 0) as never,
    );
  return slotOf(members.filter((id) => ownerOf(id) === 1)[0] as never);
}

test("a process pause is not measured as a round trip", () => {
  const { ctx } = standaloneContext();
  const header = { from: 2, incarnation: "00", epoch: 1, status: "active", counter: 1 } as never;
  for (const ms of [20, 600_000])
    ctx.health.recordReply(2 as ReplicaId, { header, reply: { kind: "ok" } }, ms);
  const roundTripMs = ctx.health.get(2 as ReplicaId)?.roundTripMs ?? Number.NaN;
  assert.ok(roundTripMs <= defaultLimits.peerTimeoutMs, `${roundTripMs} ms`);
});

describe("the storage check", () => {
  test("a worker that starts while its server is busy does not take its own storage for stale", async (t) => {
    const cluster = await formed(t);
    // A slower network keeps the server busy with fewer writes.
    cluster.intercept(() => 10);
    let isBusy = true;
    t.after(() => {
      isBusy = false;
    });
    const load = Promise.all(
      [0, 1, 2, 3].map(async (i) => {
        while (isBusy) await cluster.propose(1, set(`k${i}`, "x"));
      }),
    );
    await virtualClock.sleep(300);
    const worker = await cluster.start(1, { loops: "sync" });
    await until("the worker may act", () => worker.replica.report().problems.length === 0, 4_000);
    isBusy = false;
    await load;
  });

  test("a Redis that comes back is verified by what the peers report from then on", async (t) => {
    const cluster = await formed(t);
    cluster.isolate(3);
    cluster.replica(3).verifyStorage();
    await virtualClock.sleep(1_500);
    assert.match(problemsOf(cluster, 3), /just started, or its Redis/);
    cluster.heal();
    await until("it may vote", () => problemsOf(cluster, 3) === "");
  });

  test("an instance in flight during a brief Redis outage is still led by its owner", async (t) => {
    const cluster = await formed(t);
    cluster.intercept(({ from, to }) => (from === to ? "deliver" : 50));
    const paths = Array.from({ length: 8 }, async (_, i) => {
      await virtualClock.sleep(i * 20);
      const { path } = await cluster
        .replica(3)
        .propose({ commands: [set(`k${i}`, "x")], idempotencyKey: null, timeoutMs: 20_000 });
      return path;
    });
    await virtualClock.sleep(70);
    cluster.replica(3).verifyStorage();
    const known = await Promise.allSettled(paths);
    const recovered = known.filter(
      (one) => one.status === "fulfilled" && one.value === "recovered",
    );
    assert.equal(recovered.length, 0);
    const records = await Promise.all(
      Array.from({ length: 200 }, (_, i) =>
        cluster.replica(3).instance(instanceId(3 as ReplicaId, (i + 1) as Slot)),
      ),
    );
    assert.deepEqual(
      records.filter((record) => record?.value === "nop"),
      [],
    );
  });

  test("a PreAccept is not resent while its result cannot be stored", async (t) => {
    const cluster = await formed(t);
    let requests = 0;
    cluster.intercept(({ from, request }) => {
      if (request.kind !== "preAccept") return request.kind === "sync" ? "lost" : "deliver";
      if (from === 3) requests++;
      return 100;
    });
    const response = cluster.propose(3, set("k", "x"), 20_000);
    await until("it is in flight", () => requests > 0);
    cluster.replica(3).verifyStorage();
    await virtualClock.sleep(800);
    cluster.intercept(null);
    await response;
    assert.ok(requests <= 2, `${requests} times`);
  });

  test("storage that was restored from a backup is detected, also when the peers were restarted meanwhile", async (t) => {
    const cluster = await formed(t, { limits: { savePeersEveryMs: 100, saveReportsEveryMs: 100 } });
    const old = copyMemoryDisk(cluster.datacenter(3).disk);
    for (let i = 0; i < 5; i++) await cluster.propose(3, set("a", `${i}`));
    await virtualClock.sleep(1_500);
    for (const datacenter of [1, 2, 3]) await cluster.process(datacenter).kill();
    cluster.datacenter(3).disk = old;
    for (const datacenter of [1, 2]) await cluster.start(datacenter);
    await until(
      "two of three serve",
      () => problemsOf(cluster, 1) === "" && problemsOf(cluster, 2) === "",
    );
    await cluster.start(3);
    await until("datacenter 3 says why it does not vote", () =>
      /older than/.test(problemsOf(cluster, 3)),
    );
    // Whatever it receives meanwhile, its counter must not pass what the peers have seen of it.
    for (let i = 0; i < 60; i++) await cluster.propose(1, set("a", `${i}`));
    await virtualClock.sleep(1_500);
    assert.match(problemsOf(cluster, 3), /older than/);
    assert.equal(await codeOf(cluster.propose(3, set("b", "1"), 500)), "notReady");
    const isThere = () =>
      cluster
        .replica(1)
        .report()
        .peers.find(({ id }) => id === 3)?.reachable;
    await until("it counts as gone", () => isThere() === false);
    await cluster.propose(1, set("b", "2"));
  });
});

describe("storage that was found to be stale", () => {
  test("stays so after a brief Redis outage, whichever peers are reachable then", async (t) => {
    const cluster = await formed(t);
    const partition = (...pairs: readonly (readonly [number, number])[]) => {
      cluster.heal();
      for (const [a, b] of pairs)
        for (const way of [[a, b] as const, [b, a] as const]) cluster.partition(...way);
    };
    // From here on datacenter 2 receives nothing from datacenter 3.
    partition([2, 3]);
    await virtualClock.sleep(1_000);
    const old = copyMemoryDisk(cluster.datacenter(3).disk);
    for (let i = 0; i < 5; i++) await cluster.propose(3, set("a", `${i}`));
    await virtualClock.sleep(1_000);
    await cluster.process(3).kill();
    cluster.datacenter(3).disk = old;
    await cluster.start(3);
    await until("datacenter 1 says that it is older", () =>
      /older than/.test(problemsOf(cluster, 3)),
    );
    partition([1, 3]);
    cluster.replica(3).verifyStorage();
    const endMs = virtualClock.monotonicMs() + 2_000;
    while (virtualClock.monotonicMs() < endMs) {
      assert.notEqual(problemsOf(cluster, 3), "", "it may vote");
      await virtualClock.sleep(20);
    }
    assert.match(problemsOf(cluster, 3), /older than/);
  });
});

describe("an emptied Redis", () => {
  test("does not count as a reachable voter, and the peers remember the earlier incarnation", async (t) => {
    const cluster = await formed(t);
    const { disk: storage } = cluster.datacenter(3);
    const old = copyMemoryDisk(storage);
    for (let i = 0; i < 5; i++) await cluster.propose(3, set("a", `${i}`));
    await virtualClock.sleep(1_000);
    await cluster.process(3).kill();
    cluster.datacenter(3).disk = createMemoryDisk();
    await cluster.start(3);
    await until(
      "it counts as gone",
      () =>
        cluster
          .replica(1)
          .report()
          .peers.find(({ id }) => id === 3)?.reachable === false,
    );
    assert.deepEqual(
      cluster.process(1).errors.filter((message) => /empty Redis/.test(message)).length,
      1,
      "somebody is called, once",
    );
    cluster.isolate(2);
    await until(
      "no quorum is left",
      () => !cluster.replica(1).report().quorum,
      defaultLimits.quorumLostMs + 2_000,
    );
    cluster.heal();
    await cluster.process(3).kill();
    cluster.datacenter(3).disk = old;
    await cluster.start(3);
    await until("datacenter 3 says why it does not vote", () =>
      /older than/.test(problemsOf(cluster, 3)),
    );
  });
});

test("a voter whose Redis was emptied and began a cluster of its own is named in the others' logs, once", async (t) => {
  const cluster = await formed(t);
  await cluster.process(1).kill();
  cluster.datacenter(1).disk = createMemoryDisk();
  await cluster.start(1);
  await cluster.begin();
  const reported = () =>
    cluster
      .process(2)
      .warnings.filter((message) => /replica 1 refuses .* this is cluster/.test(message)).length;
  await until("it is reported", () => reported() > 0);
  await virtualClock.sleep(1_200);
  assert.equal(reported(), 1);
});

describe("a removed replica", () => {
  test("one that missed its own removal learns of it from its peers, and says so", async (t) => {
    const cluster = await formed(t);
    const late: Parameters<ReturnType<MemoryCluster["replica"]>["handle"]>[0][] = [];
    cluster.intercept(({ from, request }) => {
      if (from !== 3 || request.kind !== "preAccept") return "deliver";
      late.push({ header: cluster.replica(3).header(1 as ReplicaId), requests: [request] });
      return "lost";
    });
    await codeOf(cluster.propose(3, set("late", "1"), 300));
    cluster.isolate(3);
    await cluster.replica(1).changeVoters([1, 2] as ReplicaId[], { timeoutMs: 15_000 });
    await cluster.replica(1).changeMembers((members: Members) => {
      const rest = members.members.filter(({ id }) => id !== 3);
      return rest.length === members.members.length
        ? null
        : { ...members, members: rest, removed: [3 as ReplicaId] };
    }, 5_000);
    assert.equal(cluster.replica(3).report().status, "active");
    const [envelope] = late;
    assert.ok(envelope !== undefined);
    const { replies } = await cluster.replica(1).handle(envelope);
    assert.match(JSON.stringify(replies), /"kind":"refused".*replica 3 was removed/);
    cluster.heal();
    await until("datacenter 3 knows", () => cluster.replica(3).report().status === "removed");
    assert.match(problemsOf(cluster, 3), /removed/);
    assert.equal(await codeOf(cluster.propose(3, set("b", "1"), 500)), "notReady");
    assert.equal(await codeOf(cluster.read(3, "b", 500)), "notReady");
    await cluster.propose(1, set("b", "2"));
    // Step 61a: no peer serves it any more, so it must not call the key absent.
    assert.equal(
      await codeOf(cluster.replica(3).read("b" as Key, "optimistic", 5_000)),
      "notReady",
    );
    assert.equal((await cluster.replica(3).read("b" as Key, "local", 5_000)).value, null);
  });
});
