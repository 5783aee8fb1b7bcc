/**
 * A partitioned voter returns over a link of 40 Mbit/s, in virtual time. It catches up within twice
 * the transfer time of the missing data, without a resync. PROPOSAL 69, LATENCY 70,
 * RECONFIGURE 10c.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { createCluster } from "../../sim/cluster.ts";
import { running } from "../../sim/datacenter.ts";
import { createObserver } from "../../sim/invariants/observer.ts";
import { createWorld, pause, runUntil } from "../../sim/world.ts";

/** Scales all sizes down: values of 50 kB stand for a megabyte, which makes the test faster. */
const SCALE = 1 / 20;
const BYTES_PER_MS = 5_000 * SCALE;
const MISSING = 60;
const SIZE = 1_000_000 * SCALE;
const BOUND_MS = (2 * MISSING * SIZE) / BYTES_PER_MS;

/**
 * The options say whether the others end an epoch during the partition, and what they write once it
 * has healed.
 */
async function comeBack(
  name: string,
  { endsEpoch, bytes, everyMs }: { endsEpoch: boolean; bytes: number; everyMs: number },
) {
  const world = createWorld(name);
  for (const size of ["fetchBytesMax", "pageBytesMax", "requestBytesMax"] as const)
    world.limits[size] *= SCALE;
  const observer = createObserver(world);
  const options = {
    replicas: 3,
    servers: 1,
    worker: true,
    encodes: false,
    speedup: 1,
    bandwidths: [null],
    watch: observer,
  };
  const { form, network, datacenters, desired, addDatacenter } = createCluster(world, options);
  const isolate = () => {
    for (const other of datacenters)
      if (other.number !== 3)
        for (const [a, b] of [
          [3, other.number],
          [other.number, 3],
        ])
          network.partition(datacenterAt(a), datacenterAt(b));
  };
  const datacenterAt = (number: number | undefined) =>
    datacenters[(number ?? 0) - 1] as (typeof datacenters)[number];
  const put = (i: number, key: string, size: number) =>
    running(datacenterAt(1 + (i % 2)))[0]?.replica.propose({
      commands: [{ kind: "set", key: key as Key, value: new Uint8Array(size) }],
      idempotencyKey: null,
      timeoutMs: 10_000,
    });
  const epochs = () => observer.ledger.chain.length;

  const story = async () => {
    assert.ok(await form());
    isolate();
    await pause(world, 2_000);
    for (let i = 0; i < MISSING; i++) await put(i, `k${i}`, SIZE);
    const before = epochs();
    if (endsEpoch) desired.wanted.set(addDatacenter().number, { voter: true });
    isolate();
    while (endsEpoch && epochs() === before) await pause(world, 100);
    // Wait until the others have stopped retrying their commit messages.
    await pause(world, 12_000);
    const lines = network.limitBandwidth(datacenterAt(3), BYTES_PER_MS);
    network.healAll();
    const startMs = world.schedule.nowMs();
    const takenMs = () => world.schedule.nowMs() - startMs;
    const lacks = () =>
      Array.from({ length: MISSING }, (_, i) => `v:k${i}`).some(
        (key) => !datacenterAt(3).disk.records.has(key),
      );
    const isBack = () => !lacks() && observer.ledger.mirrors.get(3)?.replica?.epoch === epochs();
    for (let i = 0; !isBack() && takenMs() <= BOUND_MS; i++) {
      void put(i, `w${i % 50}`, bytes)?.catch(() => {});
      await pause(world, everyMs);
    }
    return {
      isBack: isBack(),
      receivedBytes: lines?.into.carried() ?? 0,
      sentBytes: lines?.outOf.carried() ?? 0,
      resyncs: world.coverage.counts().get("snapshot: left behind") ?? 0,
    };
  };
  const result = await runUntil(world, story());
  assert.equal(world.violation, null);
  return result;
}

for (const [what, others] of [
  ["while others write little, often", { endsEpoch: false, bytes: 5, everyMs: 100 }],
  [
    "also where an epoch ended meanwhile and others write 500 kB twice a second",
    { endsEpoch: true, bytes: 500_000 * SCALE, everyMs: 500 },
  ],
] as const)
  test(`a lagging replica catches up within twice the transfer time, ${what}`, async () => {
    const result = await comeBack(what, others);
    assert.ok(result !== null);
    assert.deepEqual([result.isBack, result.resyncs], [true, 0]);
    // The others have it all.
    assert.ok(result.sentBytes < SIZE, `it sent ${result.sentBytes} bytes`);
  });

test("the worker of a lagging replica does not fetch the pages of a drain a second time", async () => {
  const result = await comeBack("worker", { endsEpoch: true, bytes: 5, everyMs: 100 });
  assert.ok(result?.isBack);
  assert.ok(result.receivedBytes < 1.1 * MISSING * SIZE, `it got ${result.receivedBytes} bytes`);
});
