/**
 * PROPOSAL 53b and 53c: writes to a busy key finish while more keep coming, whatever the clocks
 * show.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set } from "../support/virtual-cluster.ts";

const { sleep, monotonicMs: nowMs } = virtualClock;
/** Between California, Virginia, Ireland, Oregon and Japan. */
const ONE_WAY_MS = [
  [0, 31, 69, 11, 56],
  [31, 0, 35, 37, 76],
  [69, 35, 0, 64, 102],
  [11, 37, 64, 0, 51],
  [56, 76, 102, 51, 0],
];
const WRITE_EVERY_MS = 20;

/**
 * Each datacenter writes one key in an open loop. With `hidesOffsets`, each heartbeat's reply shows
 * the clock of its receiver, so that no replica corrects its own.
 */
async function underLoad(t, { offsetsMs, loadMs, hidesOffsets = false, timeoutMs = 30_000 }) {
  const wallMs = (datacenter) => virtualClock.wallMs() + offsetsMs[datacenter - 1];
  const cluster = await formed(t, { datacenters: offsetsMs.length, wallMs });
  const datacenters = offsetsMs.map((_, i) => i + 1);
  for (const to of datacenters) {
    const replica = cluster.replica(to);
    const { handle } = replica;
    replica.handle = async (envelope) => {
      const { from } = envelope.header;
      await sleep(ONE_WAY_MS[from - 1][to - 1]);
      const { header, replies } = await handle(envelope);
      const shown = replies.map((reply) =>
        hidesOffsets && reply.kind === "syncOk" ? { ...reply, wallMs: wallMs(from) } : reply,
      );
      await sleep(ONE_WAY_MS[from - 1][to - 1]);
      return { header, replies: shown };
    };
  }
  await sleep(6_000);

  const endMs = nowMs() + loadMs;
  const writes = [];
  const write = async (datacenter) => {
    const startMs = nowMs();
    const code = await codeOf(cluster.propose(datacenter, set("hot", "v"), timeoutMs));
    return { code, latencyMs: nowMs() - startMs };
  };
  await Promise.all(
    datacenters.map(async (datacenter) => {
      for (await sleep(7 * datacenter); nowMs() < endMs; await sleep(WRITE_EVERY_MS))
        writes.push(write(datacenter));
    }),
  );
  const { version } = await cluster.replica(1).read("hot", "local", 1_000);
  const results = await Promise.all(writes);
  await cluster.stop();
  const roundTripMs =
    2 *
    Math.max(...datacenters.flatMap((from) => ONE_WAY_MS[from - 1].slice(0, datacenters.length)));
  return {
    codes: new Set(results.map(({ code }) => code)),
    slowestRoundTrips: Math.max(...results.map(({ latencyMs }) => latencyMs)) / roundTripMs,
    executedShare: version / results.length,
  };
}

describe("53b: clock offsets do not slow down the writes to a busy key", () => {
  for (const offsetsMs of [
    [50, 0, -50],
    [0, -500, -1_000],
    [-29_000, 0, 29_000],
    [0, 50, 100, -50, -29_000],
  ])
    test(`offsets of ${offsetsMs.join(", ")} ms`, async (t) => {
      const even = await underLoad(t, { offsetsMs: offsetsMs.map(() => 0), loadMs: 800 });
      const skewed = await underLoad(t, { offsetsMs, loadMs: 800 });
      assert.deepEqual([...even.codes, ...skewed.codes], ["none", "none"]);
      assert.ok(
        skewed.slowestRoundTrips <= 1.05 * even.slowestRoundTrips,
        `${skewed.slowestRoundTrips} against ${even.slowestRoundTrips}`,
      );
    });
});

describe("53c: dependency chains end although the estimates of the clocks are wrong", () => {
  for (const offsetsMs of [
    [50, 0, -50],
    [29_000, 0, -29_000],
    [2_000, 0, -2_000, 1_000, -1_000],
  ])
    test(`every write finishes within 8 round trips, with offsets of ${offsetsMs.join(", ")} ms`, async (t) => {
      const { codes, slowestRoundTrips } = await underLoad(t, {
        offsetsMs,
        loadMs: 2_500,
        hidesOffsets: true,
      });
      assert.deepEqual([...codes], ["none"]);
      assert.ok(slowestRoundTrips <= 8, `${slowestRoundTrips} round trips`);
    });

  test("even if every client gives up before its write is overdue", async (t) => {
    const { executedShare } = await underLoad(t, {
      offsetsMs: [50, 0, -50],
      loadMs: 2_500,
      hidesOffsets: true,
      timeoutMs: 250,
    });
    assert.ok(executedShare > 0.5, `${executedShare} of the writes were executed under load`);
  });
});
