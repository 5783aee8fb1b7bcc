/**
 * A datacenter is lost while it writes a megabyte, and the others have links of 10 Mbit/s. They
 * still decide the instance, because a recovery is not preempted while its transfer lasts.
 * PROPOSAL 65b. In virtual time.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { createCluster } from "../../sim/cluster.ts";
import { running, type SimDatacenter } from "../../sim/datacenter.ts";
import { createObserver } from "../../sim/invariants/observer.ts";
import { createWorld, pause, runUntil } from "../../sim/world.ts";

/** Scales all sizes down: values of 50 kB stand for a megabyte, which makes the test faster. */
const SCALE = 1 / 20;
const BYTES_PER_MS = 1_250 * SCALE;
const VALUE = new Uint8Array(1_000_000 * SCALE);
/** I19. */
const BOUND_MS = 30_000;

type Case = { readonly replicas: number; readonly values: number; readonly endsEpoch: boolean };

/** How long the others have something open that the first datacenter began. */
async function openFor({ replicas, values, endsEpoch }: Case): Promise<number | null> {
  const world = createWorld("large recovery");
  const sizes = [
    "requestBytesMax",
    "batchBytesMax",
    "pageBytesMax",
    "fetchBytesMax",
    "recoveriesBytesMax",
  ] as const;
  for (const size of sizes) world.limits[size] *= SCALE;
  const observer = createObserver(world);
  const options = {
    replicas,
    servers: 1,
    worker: true,
    encodes: false,
    speedup: 1,
    bandwidths: [null],
    watch: observer,
  };
  const { form, network, datacenters, desired, drivers, drive } = createCluster(world, options);
  const story = async () => {
    assert.ok(await form());
    const [owner, ...others] = datacenters as [SimDatacenter, SimDatacenter, ...SimDatacenter[]];
    for (const driver of drivers) driver.stopped = true;
    // The owner receives no replies.
    for (const other of others) network.partition(other, owner);
    for (let i = 0; i < values; i++)
      void running(owner)[0]
        ?.replica.propose({
          commands: [{ kind: "set", key: `k${i}` as Key, value: VALUE }],
          idempotencyKey: null,
          timeoutMs: 10_000,
        })
        .catch(() => {});
    await pause(world, 400);
    owner.lost = true;
    for (const process of running(owner, "any")) process.kill("its datacenter is lost");
    for (const other of others) {
      assert.equal(other.disk.open.length, values);
      network.limitBandwidth(other, BYTES_PER_MS);
    }
    const startMs = world.schedule.nowMs();
    const epoch = observer.ledger.chain.length;
    if (endsEpoch) {
      desired.wanted.delete(owner.number);
      drive(others[0]);
    }
    const isOver = ({ number, disk }: SimDatacenter) =>
      disk.open.length === 0 &&
      (!endsEpoch || (observer.ledger.mirrors.get(number)?.replica?.epoch ?? 0) > epoch);
    while (!others.every(isOver) && world.schedule.nowMs() - startMs <= BOUND_MS)
      await pause(world, 100);
    return world.schedule.nowMs() - startMs;
  };
  const tookMs = await runUntil(world, story());
  assert.equal(world.violation, null);
  return tookMs;
}

for (const [what, testCase] of [
  ["by two of three", { replicas: 3, values: 1, endsEpoch: false }],
  ["by four of five", { replicas: 5, values: 1, endsEpoch: false }],
  [
    "where writes wait for it, since its epoch is over",
    { replicas: 3, values: 1, endsEpoch: true },
  ],
  ["with three others, one at a time", { replicas: 3, values: 4, endsEpoch: false }],
] as const)
  test(`a value of a megabyte is recovered over 10 Mbit/s ${what}`, async () => {
    const tookMs = await openFor(testCase);
    assert.ok(tookMs !== null && tookMs <= BOUND_MS, `still open after ${tookMs} ms`);
  });
