/**
 * Instances left undecided at the end of an epoch, and which process continues: PROPOSAL 16a, 64
 * and 65a, RECONFIGURE 10 and 12a.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createDrainStep } from "../../proposals/membership/drain.ts";
import type { Peers, Store } from "../../proposals/ports.ts";
import type { Recovery } from "../../proposals/recovery/sweep.ts";
import { createTimeline } from "../../proposals/timeline.ts";
import { instanceId, ownerOf, slotOf } from "../../protocol/ids.ts";
import { blankInstance } from "../../protocol/instance.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type {
  ChainLink,
  Epoch,
  InstanceId,
  ReplicaId,
  ReplicaState,
  Slot,
} from "../../protocol/types.ts";
import { setPeer, standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type Process, set, until } from "../support/virtual-cluster.ts";

const ids = (...numbers: number[]): ReplicaId[] => numbers as ReplicaId[];

/**
 * Replica 1 of 1, 2, 3, whose epoch is over. A new replica with very slow responses votes in the
 * next one.
 */
function drainingReplica() {
  const { ctx, parts, at } = standaloneContext();
  const link = (epoch: number, voters: ReplicaId[]) => ({ epoch, voters }) as unknown as ChainLink;
  ctx.identity.replica = { self: 1, epoch: 2, frozen: true } as unknown as ReplicaState;
  ctx.identity.chain = [link(1, ids(1)), link(2, ids(1, 2, 3)), link(3, ids(1, 2, 3, 4))];
  ctx.votingGuard.setUnverifiedStorage(null);
  for (const [id, roundTripMs] of [
    [2, 10],
    [3, 300],
    [4, 2_000],
  ] as const)
    setPeer(ctx, id, { lastSeenMs: 0, syncMs: 0, roundTripMs, epoch: 2 as Epoch });
  return { ctx, recovery: parts.recovery, at };
}

/** When the recovery of each began, polled every 10 ms. */
function recoveredAt(recovery: Recovery, at: { ms: number }, id: InstanceId): number | null {
  for (; at.ms < 1_000; at.ms += 10) {
    recovery.recoverDue([id]);
    if (recovery.recoverer.running.has(id)) return at.ms;
  }
  return null;
}

describe("65a, 65b: in an epoch that is over", () => {
  const own = instanceId(1 as ReplicaId, 7 as Slot);
  const others = instanceId(2 as ReplicaId, 7 as Slot);

  test("an instance with clients here is recovered at once, though its owner's round was abandoned", () => {
    const { ctx, recovery, at } = drainingReplica();
    ctx.inFlight.add(own, new Set(), [], createTimeline());
    assert.equal(recoveredAt(recovery, at, own), 0);
  });

  test("the recovery delay depends on the nearest quorum, not on slower voters or the new replica", () => {
    const { recovery, at } = drainingReplica();
    const turnMs = recoveredAt(recovery, at, others);
    assert.ok(
      turnMs !== null &&
        turnMs >= defaultLimits.drainTurnMs &&
        turnMs <= 3 * defaultLimits.drainTurnMs,
      `${turnMs}`,
    );
  });

  test("a recovery that has begun elsewhere has its turn first", () => {
    const { recovery, at } = drainingReplica();
    const alone = recoveredAt(recovery, at, others);
    const { recovery: second, at: clock } = drainingReplica();
    second.recoverDue([others]);
    clock.ms = 90;
    const blank = blankInstance(2 as Epoch, others);
    second.schedule.recordUndecided(others, {
      ...blank,
      ballot: { ...blank.ballot, counter: 1, replica: 3 as ReplicaId },
    });
    assert.equal(recoveredAt(second, clock, others), (alone ?? 0) + 90 + defaultLimits.drainTurnMs);
  });
});

test("a peer that had nothing gets a backoff, and is free for other requests meanwhile", async () => {
  const requested: ReplicaId[] = [];
  const header = { from: 2, incarnation: "disk", epoch: 2, status: "active", counter: 1n };
  const request = async (to: ReplicaId) => {
    requested.push(to);
    return { header, reply: { kind: "instances", instances: [] } };
  };
  const { ctx, parts, at } = standaloneContext({
    peers: { request, setAddresses() {} } as unknown as Peers,
  });
  setPeer(ctx, 2, { lastSeenMs: 0, syncMs: 0, roundTripMs: 10, epoch: 2 as Epoch });
  const drainStep = createDrainStep(ctx, parts);
  const look = async (ms: number) => {
    at.ms = ms;
    void drainStep([instanceId(3 as ReplicaId, 7 as Slot)]);
    await virtualClock.sleep(20);
    return requested.length;
  };
  assert.equal(await look(0), 1);
  let isFree = false;
  await parts.fetcher.unlessBusy(2 as ReplicaId, async () => {
    isFree = true;
  });
  assert.equal(isFree, true);
  assert.equal(await look(defaultLimits.drainPauseMs - 1), 1);
  assert.equal(await look(defaultLimits.drainPauseMs), 2);
});

/**
 * The store of a process whose syncs can be paused, after which it learns only what it is sent.
 * Created before the cluster, whose shutdown waits for its loops.
 */
function withoutSync(t: { after(fn: () => unknown): void }) {
  let isStalled = false;
  let release = () => {};
  const released = new Promise<bigint>((resolve) => {
    release = () => resolve(0n);
  });
  t.after(() => release());
  return {
    store: (store: Store): Store => ({
      ...store,
      digest: () => (isStalled ? released : store.digest()),
    }),
    async stall() {
      isStalled = true;
      await virtualClock.sleep(2 * defaultLimits.syncEveryMs);
    },
  };
}

test("16a: an instance begun before the others reach the epoch is not abandoned", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const responded = new Set<ReplicaId>();
  const recovered: InstanceId[] = [];
  let begun = false;
  cluster.intercept(({ from, to, request }) => {
    // Nobody but the driver learns that the epoch was closed.
    if (request.kind === "updateConfig" || request.kind === "fetchConfig") return "lost";
    if (begun && request.kind === "preAccept" && from === 2) responded.add(to);
    if (begun && request.kind === "recover") recovered.push(request.id);
    return "deliver";
  });
  const changed = cluster.replica(2).changeVoters(ids(1, 2, 3, 4), { timeoutMs: 20_000 });
  await until("the driver is in the new epoch", () => cluster.replica(2).report().epoch === 3);
  begun = true;
  const response = cluster.propose(2, set("a", "1"), 20_000);
  await until("all others have refused", () => responded.size === 3);
  await virtualClock.sleep(300);
  cluster.intercept(({ request }) => {
    if (request.kind === "recover") recovered.push(request.id);
    return "deliver";
  });
  assert.deepEqual([(await response).outcome.kind, recovered], ["results", []]);
  await changed;
});

/**
 * A second process of datacenter 1, both serving. The syncs of the second one are paused from here
 * on.
 */
async function siblings(t: { after(fn: () => unknown): void }) {
  const syncs = withoutSync(t);
  const cluster = await formed(t);
  const [first] = cluster.datacenter(1).processes as [Process];
  const second = await cluster.start(1, { store: syncs.store });
  for (const { replica } of [second, first])
    await until("both serve", () => replica.report().problems.length === 0);
  await syncs.stall();
  return { cluster, first, second };
}

test("12a: requests go on when another process of their replica has activated the epoch, before theirs is notified", async (t) => {
  const { cluster, second: server } = await siblings(t);
  let turned = false;
  cluster.intercept(({ to, request }) => {
    // It froze. From here on, messages go to the other process.
    if (to === 1 && request.kind === "updateConfig" && !turned) {
      turned = true;
      cluster.datacenter(1).processes.reverse();
    }
    return "deliver";
  });
  const changed = cluster.replica(2).changeVoters(ids(1, 2), { timeoutMs: 10_000 });
  await until("the server's process is frozen", () => server.replica.report().frozen || turned);
  assert.equal(
    await codeOf(
      server.replica.propose({ commands: [set("a", "1")], idempotencyKey: null, timeoutMs: 4_000 }),
    ),
    "none",
  );
  assert.equal(turned, true);
  await changed;
});

test("12a: the driver notifies the other processes of its own replica at once", async (t) => {
  const { first: driver, second: server } = await siblings(t);
  assert.equal(await driver.replica.changeVoters(ids(1, 2), { timeoutMs: 10_000 }), 3);
  await until("the other one is in the new epoch", () => server.replica.report().epoch === 3);
});

test("10: instances blocked by a missing one are not reread at each scan", async (t) => {
  const cluster = await formed(t);
  cluster.isolate(3);
  const { instance: first } = await cluster.propose(1, set("hot", "first"));
  for (let i = 0; i < 60; i++) await cluster.propose(1, set("hot", `${i}`));
  await cluster.replica(1).changeVoters(ids(1, 2), { timeoutMs: 15_000 });
  const isFirst = ({ replica, from, to }: { replica: number; from: number; to: number }) =>
    replica === ownerOf(first) && from <= slotOf(first) && slotOf(first) <= to;
  cluster.intercept(({ from, request }) => {
    if (from !== 3) return request.kind === "commit" ? "lost" : "deliver";
    return request.kind === "recover" ||
      (request.kind === "downloadInstances" && request.ranges.some(isFirst))
      ? "lost"
      : "deliver";
  });
  cluster.heal();
  const { store, replica } = cluster.process(3);
  const { read } = store;
  let looked = 0;
  store.read = (kind, names) => {
    if (kind === "instance") looked += names.length;
    return read.call(store, kind, names) as never;
  };
  const committed = () =>
    [...cluster.datacenter(3).disk.records.keys()].filter((name) => name.startsWith("i:")).length;
  await until("it has most of the others", () => committed() > 40, 20_000);
  looked = 0;
  await virtualClock.sleep(2_000);
  // Forty scans. Reading all blocked instances twice in each took thousands.
  assert.ok(looked < 1_000, `${looked} records were read`);
  cluster.intercept(null);
  await until("it is in the new epoch", () => replica.report().epoch === 3, 20_000);
});

test("9: instances left open at the end of an epoch are read few at a time", async (t) => {
  const cluster = await formed(t);
  cluster.limits.batchEntriesMax = 1;
  cluster.intercept(({ from, request }) =>
    from === 1 && request.kind === "preAccept" ? "lost" : "deliver",
  );
  const values = Array.from({ length: 40 }, (_, i) =>
    codeOf(cluster.propose(1, set(`k${i}`, "v"), 20_000)),
  );
  const { store } = cluster.process(1);
  await until(
    "all are open",
    async () => (await store.openInstances(null, 100)).length >= values.length,
  );
  const { read } = store;
  const together: number[] = [];
  store.read = (kind, names) => {
    if (kind === "instance") together.push(names.length);
    return read.call(store, kind, names) as never;
  };
  await cluster.replica(2).changeVoters(ids(1, 2), { timeoutMs: 20_000 });
  cluster.intercept(null);
  assert.deepEqual(new Set(await Promise.all(values)), new Set(["none"]));
  assert.ok(Math.max(...together) <= 32, `${Math.max(...together)} at once`);
});

for (const order of [
  ["server", "worker"],
  ["worker", "server"],
])
  test(`LATENCY 70d: only the server drains if the ${order[0]} starts first`, async (t) => {
    const cluster = await formed(t, { datacenters: 4, voters: 3, limits: { fetchBytesMax: 1e5 } });
    await cluster.process(3).stop();
    for (let i = 0; i < 50; i++) await cluster.propose(1, set(`k${i}`, "x".repeat(10_000)));
    await cluster.join(4);
    const epoch = await cluster.replica(1).changeVoters(ids(1, 2, 3, 4), { timeoutMs: 30_000 });
    const fetchers = new Set<string>();
    for (const role of order) {
      await cluster.start(3, {
        name: `${role} a`,
        loops: role === "worker" ? "sync" : "all",
        hasPeerPort: role === "server",
        peers: (peers) => ({
          ...peers,
          async request(to, request, options) {
            if (request.kind === "downloadInstances") {
              fetchers.add(role);
              await virtualClock.sleep(1_000);
            }
            return peers.request(to, request, options);
          },
        }),
      });
      await virtualClock.sleep(1_000);
    }
    await until("it has drained", () => cluster.replica(3).report().epoch === epoch);
    assert.deepEqual([...fetchers], ["server"]);
  });
