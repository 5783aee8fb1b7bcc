/**
 * Which time a quorum of clocks agrees on, and what a wrong clock does to requests with idempotency
 * keys: spec/KEYS.md.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { agreedTime, clocksDisagree } from "../../proposals/idempotency/clocks.ts";
import { BUCKET_MS, BUCKETS_PER_HOUR, timestampHour } from "../../protocol/conflict.ts";
import type { Limits } from "../../protocol/limits.ts";
import type {
  ChainLink,
  Command,
  Epoch,
  Key,
  ReplicaId,
  ReplicaState,
} from "../../protocol/types.ts";
import { overrideLimits } from "../support/limits.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, kindOf, type MemoryCluster, until } from "../support/virtual-cluster.ts";

const NOW_MS = Date.UTC(2026, 5, 1, 12);
const MINUTE_MS = 60_000;

/**
 * A voter that has just reached its peers. Each number is the minutes that a clock is ahead, its
 * own first; null is an unreachable peer.
 */
function voterWith(aheadMinutes: readonly (number | null)[]) {
  const { ctx } = standaloneContext();
  ctx.clock.wallMs = () => NOW_MS + (aheadMinutes[0] ?? 0) * MINUTE_MS;
  const voters = aheadMinutes.map((_, i) => (i + 1) as ReplicaId);
  ctx.identity.replica = { self: 1, epoch: 1 } as ReplicaState;
  ctx.identity.chain = [{ epoch: 1 as Epoch, voters } as unknown as ChainLink];
  for (const [i, minutes] of aheadMinutes.entries()) {
    if (i === 0 || minutes === null) continue;
    const sync = { wallMs: NOW_MS + minutes * MINUTE_MS } as never;
    Object.assign(ctx.health.getOrAdd((i + 1) as ReplicaId), { lastSeenMs: 0, sync });
  }
  return ctx;
}

describe("the cluster time", () => {
  const DAY = 24 * 60;
  const cases = [
    { name: "of a single voter is its own", clocks: [-DAY], expected: -DAY },
    { name: "is the own clock among those that are right", clocks: [0.5, 0, -0.5], expected: 0.5 },
    { name: "is a minute before all others at the earliest", clocks: [-10, 0, 3], expected: -1 },
    { name: "is a minute after all others at the latest", clocks: [10, 0, 3], expected: 4 },
    {
      name: "is that of the others, for a clock two days behind",
      clocks: [-2 * DAY, 0, 0],
      expected: -1,
    },
    {
      name: "is that of the others, for a clock two days ahead",
      clocks: [2 * DAY, 0, 0],
      expected: 1,
    },
    {
      name: "is that of the others, for a clock in 1970",
      clocks: [-NOW_MS / MINUTE_MS, 0, 0],
      expected: -1,
    },
    { name: "is not moved by another one's wrong clock", clocks: [0, 2 * DAY, 0], expected: 0 },
    {
      name: "is the own clock where the only other one differs by minutes",
      clocks: [15, 0, null],
      expected: 15,
    },
    {
      name: "is unknown where the only other one differs by hours",
      clocks: [5 * 60, 0, null],
      expected: null,
    },
    {
      name: "is unknown where the only other one is hours ahead",
      clocks: [0, 5 * 60, null],
      expected: null,
    },
    { name: "is unknown to one of two that differ", clocks: [0, DAY], expected: null },
    { name: "is unknown where all three differ", clocks: [0, DAY, 2 * DAY], expected: null },
    { name: "is unknown while no peer is reachable", clocks: [0, null, null], expected: null },
    { name: "is that of three of five", clocks: [-DAY, -DAY, 0, 0, 0], expected: -1 },
    {
      name: "is that of three of five, with wrong ones on both sides",
      clocks: [-DAY, DAY, 0, 0, 0],
      expected: -1,
    },
    {
      name: "is that of three where one of five is unreachable",
      clocks: [DAY, 0, 0, 0, null],
      expected: 1,
    },
    {
      name: "is unknown where two of five agree and two are unreachable",
      clocks: [DAY, DAY, 0, null, null],
      expected: null,
    },
    { name: "is unknown if four voters split evenly", clocks: [DAY, DAY, 0, 0], expected: null },
  ];
  for (const { name, clocks, expected } of cases)
    test(name, () => {
      const nowMs = agreedTime(voterWith(clocks));
      assert.equal(nowMs === null ? null : (nowMs - NOW_MS) / MINUTE_MS, expected);
    });

  test("does not count a clock that was reported long ago", () => {
    const { ctx, at } = { ctx: voterWith([0, 0, DAY]), at: { ms: 3_001 } };
    ctx.clock.monotonicMs = () => at.ms;
    assert.equal(agreedTime(ctx), null);
  });

  test("if it is unknown, the message lists each clock's time", () => {
    const { code, message } = clocksDisagree(voterWith([0, DAY, null]));
    assert.equal(code, "notReady");
    assert.match(
      message,
      /replica 1 2026-06-01T12:00:00.000Z, replica 2 2026-06-02T12:00:00.000Z\. Correct the clock that is wrong/,
    );
  });
});

const add = (key: string): Command => ({ kind: "add", key: key as Key, delta: 1n });
const send = (cluster: MemoryCluster, datacenter: number, idempotencyKey: string | null) =>
  cluster.replica(datacenter).propose({ commands: [add("n")], idempotencyKey, timeoutMs: 5_000 });
const records = (cluster: MemoryCluster, datacenter: number, prefix: string) =>
  [...cluster.datacenter(datacenter).disk.records.keys()].filter((name) => name.startsWith(prefix));
const newestClosed = (cluster: MemoryCluster) =>
  Math.max(
    ...records(cluster, 1, "b:")
      .filter((name) => name.endsWith(`.${BUCKETS_PER_HOUR - 1}`))
      .map((name) => Number.parseInt(name.slice(2), 10)),
  );

/**
 * Time passes for all at once by `passed.hours`. Datacenters learn each other's time within half a
 * second.
 */
async function withWrongClock(
  t: Parameters<typeof formed>[0],
  wrong: { datacenter: number; hours: number },
  limits: Partial<Limits> = {},
) {
  const passed = { hours: 0 };
  const cluster = await formed(t, {
    limits,
    wallMs: (datacenter) =>
      virtualClock.wallMs() +
      (passed.hours + (datacenter === wrong.datacenter ? wrong.hours : 0)) * BUCKET_MS,
  });
  const pass = async (hours: number) => {
    passed.hours += hours;
    const allHealthy = () =>
      [1, 2, 3].every((datacenter) => cluster.replica(datacenter).report().problems.length === 0);
    await virtualClock.sleep(1_200);
    await until("all are reachable", allHealthy);
  };
  return { cluster, pass };
}

describe("a request is executed once within 24 hours", () => {
  for (const { name, hours } of [
    { name: "a day behind", hours: -24 },
    { name: "three days ahead", hours: 72 },
  ])
    test(`if the first attempt or the retry reaches a datacenter whose clock is ${name}`, async (t) => {
      const { cluster, pass } = await withWrongClock(t, { datacenter: 2, hours });
      // The newest closed hour, which is the lower bound of timestamps, is old by then.
      await pass(30);
      await send(cluster, 2, "there first");
      await send(cluster, 1, "here first");
      await pass(23);
      await send(cluster, 1, "there first");
      await send(cluster, 2, "here first");
      assert.equal(await cluster.read(3, "n"), "2");
    });

  test("because the two reachable voters refuse idempotency keys while their clocks differ by hours", async (t) => {
    const wrong = { datacenter: 1, hours: 0 };
    const { cluster } = await withWrongClock(t, wrong);
    await send(cluster, 2, "key");
    cluster.isolate(2);
    wrong.hours = 30;
    const refusedAt = (datacenter: number) => async () =>
      (await codeOf(send(cluster, datacenter, "key"))) === "notReady";
    for (const datacenter of [1, 3])
      await until(`datacenter ${datacenter} refuses`, refusedAt(datacenter));
    await assert.rejects(
      send(cluster, 1, "key"),
      /dc-1 2\S+Z, dc-3 2\S+Z\. Correct the clock that is wrong; nothing was proposed/,
    );
    await send(cluster, 1, null);
    assert.equal(await cluster.read(3, "n"), "2");
    wrong.hours = 0;
    await until("they agree again", async () => (await codeOf(send(cluster, 1, "key"))) === "none");
    assert.equal(await cluster.read(3, "n"), "2");
  });
});

describe("hours are closed", () => {
  test("an hour after their end, and no new request is refused for it where a clock is five hours behind", async (t) => {
    const { cluster, pass } = await withWrongClock(
      t,
      { datacenter: 2, hours: -5 },
      { bucketsEveryMs: 100 },
    );
    // Nothing was closed for half a day, and now one hour after the other is.
    await pass(12);
    const hour = () => timestampHour(virtualClock.wallMs()) + 12;
    for (let i = 0; newestClosed(cluster) < hour() - 7; i++) {
      assert.ok(i < 1_000, "hours are closed meanwhile");
      for (const datacenter of [1, 2, 3]) {
        assert.equal(
          kindOf((await send(cluster, datacenter, `${datacenter}.${i}`)).outcome),
          "added",
        );
        // The same with the hour that another datacenter reports.
        const reported = timestampHour(
          cluster.replica((datacenter % 3) + 1).time() ?? assert.fail("the time is not sent"),
        );
        assert.equal(
          kindOf((await send(cluster, datacenter, `${reported}\t${datacenter}.${i}`)).outcome),
          "added",
        );
      }
    }
  });

  test("by the common time, also beside a voter whose clock is hours behind", async (t) => {
    const { cluster, pass } = await withWrongClock(
      t,
      { datacenter: 2, hours: -5 },
      { bucketsEveryMs: 20 },
    );
    await pass(10);
    const hour = timestampHour(virtualClock.wallMs()) + 10;
    await until("they are closed", () => newestClosed(cluster) >= hour - 2);
    await virtualClock.sleep(300);
    assert.ok(newestClosed(cluster) <= timestampHour(virtualClock.wallMs()) + 10 - 2);
  });

  test("one at a time and at most one per hour, after a clock that was ten days ahead is corrected", async (t) => {
    let hours = 240;
    const cluster = await formed(t, {
      wallMs: () => virtualClock.wallMs() + hours * BUCKET_MS,
      limits: { bucketsEveryMs: 10, pruneEveryMs: 50, hourPaceMs: 100 },
    });
    hours = 0;
    // A request is refused until the datacenter has learned that the other clocks went back too.
    const isAdded = async (datacenter: number) => {
      const response = await send(cluster, datacenter, "key").catch(() => null);
      return response !== null && kindOf(response.outcome) === "added";
    };
    await until("it is added", () => isAdded(1));
    const first = newestClosed(cluster);
    const startMs = virtualClock.monotonicMs();
    await until("20 hours are closed", () => newestClosed(cluster) >= first + 20, 20_000);
    const resume = overrideLimits(cluster.limits, { hourPaceMs: 3_600_000 });
    assert.ok(virtualClock.monotonicMs() - startMs >= 19 * 100);
    await until("2 knows it", () => isAdded(2));
    assert.equal(await cluster.read(3, "n"), "1");
    resume();
    await until(
      "its idempotency record is gone",
      () => [1, 2, 3].every((datacenter) => records(cluster, datacenter, "r:").length === 0),
      20_000,
    );
  });
});
