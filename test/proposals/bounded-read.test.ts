/**
 * Reads with a bounded age: PROPOSAL 61c. The simulator checks the bound under random faults (I25).
 */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import type { Replica } from "../../proposals/api.ts";
import type { Clock, Store } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { RequestEnvelope } from "../../protocol/messages.ts";
import type { Key, ReplicaId } from "../../protocol/types.ts";
import { builtIn, roundTripMs } from "../../sim/lab/matrix.ts";
import { createRng } from "../../sim/random.ts";
import { seed } from "../support/seed.ts";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, type MemoryCluster, set, textOf, until } from "../support/virtual-cluster.ts";

const { sleep, monotonicMs: nowMs } = virtualClock;
const TIMEOUT_MS = 60_000;
const ANY_AGE_MS = fixedLimits.maxAgeMsMax;
const NOT_FRESH = "not fresh";

/** Both return the value of the key "k". */
const readers = {
  async key(replica: Replica, maxAgeMs: number): Promise<string | null> {
    const state = await replica.readIfFresh("k" as Key, maxAgeMs, TIMEOUT_MS);
    return state === null ? NOT_FRESH : textOf(state);
  },
  async list(replica: Replica, maxAgeMs: number): Promise<string | null> {
    const page = await replica.listIfFresh(
      { prefix: "k", after: null, limit: 10, delimiter: "", timeoutMs: TIMEOUT_MS },
      maxAgeMs,
    );
    return page === null ? NOT_FRESH : (page.entries.map(textOf)[0] ?? null);
  },
};
const readBoth = (replica: Replica, maxAgeMs: number) =>
  Promise.all([readers.key(replica, maxAgeMs), readers.list(replica, maxAgeMs)]);
const untilLocal = (replica: Replica, maxAgeMs: number, value: string) =>
  until(`${value} is read locally`, async () => (await readers.key(replica, maxAgeMs)) === value);

/** Restarts datacenter 3 with these options, and waits until it reads "old" locally. */
async function startReader(
  cluster: MemoryCluster,
  maxAgeMs: number,
  options?: Parameters<MemoryCluster["start"]>[1],
): Promise<Replica> {
  await cluster.process(3).stop();
  const { replica } = await cluster.start(3, options);
  await until("3 votes", () => replica.report().problems.length === 0);
  await cluster.propose(3, set("k", "old"));
  await untilLocal(replica, maxAgeMs, "old");
  return replica;
}

/** Delays the replies of a datacenter after it has handled the request. */
function delayReplies(
  cluster: MemoryCluster,
  datacenter: number,
  delayMs: (envelope: RequestEnvelope) => number,
): void {
  const replica = cluster.replica(datacenter);
  const { handle } = replica;
  replica.handle = async (envelope) => {
    const reply = await handle(envelope);
    await sleep(delayMs(envelope));
    return reply;
  };
}

describe("a partitioned reader", () => {
  test("serves its old value within the bound, and none after it", async (t) => {
    const cluster = await formed(t);
    const reader = await startReader(cluster, 1_000);
    cluster.isolate(3);
    await cluster.propose(1, set("k", "new"));
    const acknowledgedMs = nowMs();
    assert.deepEqual(await readBoth(reader, 1_000), ["old", "old"]);
    await sleep(acknowledgedMs + 1_001 - nowMs());
    assert.deepEqual(await readBoth(reader, 1_000), [NOT_FRESH, NOT_FRESH]);
    assert.deepEqual(await readBoth(reader, 10_000), ["old", "old"]);
    cluster.heal();
    await untilLocal(reader, 1_000, "new");
  });

  test("counts the age from the start of a barrier whose replies are late", async (t) => {
    const cluster = await formed(t);
    for (const datacenter of [1, 2])
      delayReplies(cluster, datacenter, ({ requests }) =>
        requests[0]?.kind.startsWith("readIndex") ? 350 : 0,
      );
    const reader = await startReader(cluster, 900);
    await sleep(1_000);
    cluster.intercept(({ from, to, request }) =>
      (from === 3 || to === 3) && !request.kind.startsWith("readIndex") ? "lost" : "deliver",
    );
    await cluster.propose(1, set("k", "new"));
    await sleep(201);
    for (let i = 0; i < 50; i++, await sleep(10))
      assert.equal(await readers.key(reader, 200), NOT_FRESH);
    assert.equal(await readers.key(reader, 10_000), "old");
  });

  for (const [running, rate] of [
    ["uptimeMs", 1],
    ["wallMs", 1],
    ["monotonicMs", 0.84],
  ] as const) {
    test(`notices the time if only ${running} advances`, async (t) => {
      const cluster = await formed(t);
      let stoppedMs = Number.POSITIVE_INFINITY;
      const clockOf = (name: typeof running) => () =>
        virtualClock[name]() - Math.max(0, nowMs() - stoppedMs) * (name === running ? 1 - rate : 1);
      const clocks: Partial<Clock> = {
        uptimeMs: clockOf("uptimeMs"),
        wallMs: clockOf("wallMs"),
        monotonicMs: clockOf("monotonicMs"),
      };
      const reader = await startReader(cluster, 3_000, { clocks });
      cluster.isolate(3);
      stoppedMs = nowMs();
      await cluster.propose(1, set("k", "new"));
      await sleep(3_001);
      const found = await readBoth(reader, 3_000);
      stoppedMs = Number.POSITIVE_INFINITY;
      assert.deepEqual(found, [NOT_FRESH, NOT_FRESH]);
    });
  }
});

test("a write that another server of the datacenter executed is read from the store", async (t) => {
  const cluster = await formed(t);
  const reader = await startReader(cluster, 500);
  const { replica: other } = await cluster.start(3, { name: "second" });
  await until("the second server votes", () => other.report().problems.length === 0);
  await other.propose({ commands: [set("k", "new")], idempotencyKey: null, timeoutMs: TIMEOUT_MS });
  await sleep(501);
  assert.deepEqual(await readBoth(reader, 500), ["new", "new"]);
});

describe("a read that is paused after its check of the age", () => {
  /**
   * `pause` starts both reads and holds back their requests to the store. Its result resumes them.
   */
  async function pausableReader(cluster: MemoryCluster) {
    let gate: Promise<void> | null = null;
    const held = <T>(read: () => Promise<T>) => (gate === null ? read() : gate.then(read));
    const store = (real: Store): Store => ({
      ...real,
      read: (kind, ids) => held(() => real.read(kind, ids)),
      recordIds: (kind, page) => held(() => real.recordIds(kind, page)),
    });
    const reader = await startReader(cluster, ANY_AGE_MS, { store });
    const pause = async () => {
      let open = () => {};
      gate = new Promise((resolve) => {
        open = resolve;
      });
      const reads = readBoth(reader, ANY_AGE_MS);
      await new Promise<void>((resolve) => virtualClock.afterTurn(resolve));
      gate = null;
      return () => {
        open();
        return reads;
      };
    };
    return { reader, pause };
  }

  test("is local if nothing happened meanwhile", async (t) => {
    const resume = await (await pausableReader(await formed(t))).pause();
    await sleep(2_000);
    assert.deepEqual(await resume(), ["old", "old"]);
  });

  test("is not served from a store that was rolled back", async (t) => {
    const cluster = await formed(t);
    const { reader, pause } = await pausableReader(cluster);
    const backup = copyMemoryDisk(cluster.datacenter(3).disk);
    await cluster.propose(1, set("k", "new"));
    await untilLocal(reader, ANY_AGE_MS, "new");
    const resume = await pause();
    Object.assign(cluster.datacenter(3).disk, backup);
    reader.verifyStorage();
    assert.deepEqual(await resume(), [NOT_FRESH, NOT_FRESH]);
  });

  test("is not served after a suspension of voting that has already ended", async (t) => {
    const { reader, pause } = await pausableReader(await formed(t));
    const resume = await pause();
    reader.verifyStorage();
    await until("3 votes again", () => reader.report().problems.length === 0);
    assert.deepEqual(await resume(), [NOT_FRESH, NOT_FRESH]);
    await untilLocal(reader, ANY_AGE_MS, "old");
  });

  test("is not served during a resync", async (t) => {
    const cluster = await formed(t, { datacenters: 5, voters: 3, limits: { leftBehindMs: 1_500 } });
    const { reader, pause } = await pausableReader(cluster);
    const resume = await pause();
    cluster.isolate(3);
    await cluster.propose(1, set("k", "new"));
    // The new members must have the write only in their snapshots. Otherwise 3 could fetch its
    // instance from them.
    await sleep(2_000);
    for (const datacenter of [4, 5]) await cluster.join(datacenter);
    await cluster.replica(1).changeVoters([1, 2, 3, 4, 5] as ReplicaId[], { timeoutMs: 15_000 });
    await cluster.replica(4).changeVoters([3, 4, 5] as ReplicaId[], { timeoutMs: 15_000 });
    for (const datacenter of [1, 2]) await cluster.process(datacenter).stop();
    cluster.disableAutoLearn();
    cluster.heal();
    await until("3 has discarded its data", () => reader.report().epoch === 0);
    assert.deepEqual(await resume(), [NOT_FRESH, NOT_FRESH]);
  });
});

describe("the barriers", () => {
  /** `barriersIn` waits, and returns how many barriers datacenter 3 started meanwhile. */
  async function counted(t: TestContext) {
    const cluster = await formed(t, { limits: { syncEveryMs: 1_000 } });
    let barriers = 0;
    cluster.intercept(({ from, to, request }) => {
      if (from === 3 && to === 1 && request.kind === "readIndexAll") barriers++;
      return "deliver";
    });
    const barriersIn = async (ms: number) => {
      const before = barriers;
      await sleep(ms);
      return barriers - before;
    };
    return { reader: cluster.replica(3), barriersIn };
  }

  test("follow the smallest recent bound, and stop 30 s after the last read", async (t) => {
    const { reader, barriersIn } = await counted(t);
    for (const maxAgeMs of [0, 99]) assert.equal(await readers.key(reader, maxAgeMs), NOT_FRESH);
    assert.equal(await barriersIn(2_000), 0);
    await readers.key(reader, 1_000);
    await sleep(50);
    assert.equal(await barriersIn(10_000), 50);
    await readers.key(reader, 60_000);
    await sleep(22_000);
    assert.equal(await barriersIn(5_000), 5);
    await sleep(3_100);
    assert.equal(await barriersIn(5_000), 0);
  });

  test("run once a second for a subscriber, until it unsubscribes", async (t) => {
    const { reader, barriersIn } = await counted(t);
    let completed = 0;
    const unsubscribe = reader.onBarrier(() => completed++);
    assert.deepEqual([await barriersIn(2_500), completed], [3, 3]);
    unsubscribe();
    assert.equal(await barriersIn(3_000), 0);
  });
});

for (const regions of [
  ["CA", "VA", "EU"],
  ["CA", "VA", "EU", "OR", "JP"],
]) {
  test(`under write load in ${regions.length} regions, at least 98 % of the reads with a bound of one second are local`, async (t) => {
    const cluster = await formed(t, { datacenters: regions.length });
    const datacenters = regions.map((_, i) => i + 1);
    const oneWayMs = (from: number, to: number) =>
      roundTripMs(builtIn, regions[from - 1] as string, regions[to - 1] as string) / 2;
    cluster.intercept(({ from, to }) => oneWayMs(from, to));
    for (const to of datacenters)
      delayReplies(cluster, to, ({ header }) => oneWayMs(header.from, to));
    await cluster.propose(1, set("k", "old"));
    await Promise.all(
      datacenters.map((datacenter) => untilLocal(cluster.replica(datacenter), 1_000, "old")),
    );
    const endMs = nowMs() + 6_000;
    const counts = { reads: 0, local: 0, writes: 0 };
    const write = async (datacenter: number, client: number) => {
      const rng = createRng(`${seed}/writer ${datacenter}.${client}`);
      for (; nowMs() < endMs; counts.writes++)
        await cluster.propose(
          datacenter,
          set(rng.chance(0.25) ? "k" : `own/${datacenter}/${client}`, "new"),
        );
    };
    const read = async (datacenter: number) => {
      for (; nowMs() < endMs; await sleep(20), counts.reads++)
        if ((await readers.key(cluster.replica(datacenter), 1_000)) !== NOT_FRESH) counts.local++;
    };
    await Promise.all(
      datacenters.flatMap((datacenter) => [
        write(datacenter, 1),
        write(datacenter, 2),
        read(datacenter),
      ]),
    );
    t.diagnostic(JSON.stringify(counts));
    assert.ok(counts.local >= 0.98 * counts.reads, JSON.stringify(counts));
  });
}
