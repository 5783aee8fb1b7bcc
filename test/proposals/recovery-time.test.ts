/**
 * How soon a cluster recovers from a fault, in virtual time. test/cluster causes the same faults on
 * real processes.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const keysOf = (count: number) => Array.from({ length: count }, (_, i) => `key/${i}`);

async function assertWithin(boundMs: number, work: () => Promise<unknown>): Promise<void> {
  const startMs = virtualClock.monotonicMs();
  await work();
  const elapsedMs = virtualClock.monotonicMs() - startMs;
  assert.ok(elapsedMs <= boundMs, `it took ${elapsedMs} ms, more than ${boundMs} ms`);
}

/** Each takes datacenter 3 down, and returns the function that brings it back. */
const outages = {
  async partition(cluster: MemoryCluster) {
    cluster.isolate(3);
    return () => cluster.heal();
  },
  async crash(cluster: MemoryCluster) {
    await cluster.process(3).kill();
    return () => cluster.start(3);
  },
};

for (const [outage, begin] of Object.entries(outages)) {
  // A replica fetches up to the executed frontiers of its peers. Just after the writes, an unused
  // slot can hold a frontier back until it is recovered as a Nop.
  for (const [seconds, boundSeconds] of [
    [1, 6],
    [30, 4],
  ]) {
    test(`a replica catches up on 300 writes within ${boundSeconds} s after a ${outage} of ${seconds} s`, async (t) => {
      const cluster = await formed(t);
      const keys = keysOf(300);
      const end = await begin(cluster);
      const write = async (datacenter: number, own: readonly string[]) => {
        for (const key of own) await cluster.propose(datacenter, set(key, key));
      };
      await Promise.all([
        write(1, keys.slice(0, 150)),
        write(2, keys.slice(150)),
        virtualClock.sleep(seconds * 1_000),
      ]);
      await assertWithin(boundSeconds * 1_000, async () => {
        await end();
        await untilApplied(cluster, 3, keys);
      });
    });
  }

  test(`the other two replicas commit writes within 500 ms of a ${outage}`, async (t) => {
    const cluster = await formed(t);
    await begin(cluster);
    await assertWithin(500, () =>
      Promise.all([1, 2].map((datacenter) => cluster.propose(datacenter, set("key", "v")))),
    );
  });

  /**
   * Datacenter 3 goes down while its writes to `keys` are pre-accepted everywhere, and committed
   * nowhere.
   */
  const abandonWrites = async (cluster: MemoryCluster, keys: readonly string[]) => {
    cluster.intercept(({ from }) => (from === 3 ? "replyLost" : "deliver"));
    for (const key of keys) cluster.propose(3, set(key, key)).catch(() => {});
    await virtualClock.sleep(50);
    await begin(cluster);
    for (const key of keys) assert.equal(await cluster.local(1, key), null);
  };

  test(`writes in flight are recovered within 4 s of their owner's ${outage}, without a request for their keys`, async (t) => {
    const cluster = await formed(t);
    const keys = keysOf(40);
    await abandonWrites(cluster, keys);
    await assertWithin(4_000, () =>
      Promise.all([1, 2].map((datacenter) => untilApplied(cluster, datacenter, keys))),
    );
  });

  test(`reads and writes wait at most 4 s for writes in flight after their owner's ${outage}`, async (t) => {
    const cluster = await formed(t);
    const keys = keysOf(40);
    await abandonWrites(cluster, keys);
    const overwrite = (key: string) => cluster.propose(2, set(key, "later"));
    await assertWithin(4_000, () =>
      Promise.all(keys.map((key, i) => (i % 2 === 0 ? cluster.read(1, key) : overwrite(key)))),
    );
  });
}

test("a replica that lost its quorum serves again within 3 s after the partition heals", async (t) => {
  const cluster = await formed(t);
  cluster.isolate(3);
  await virtualClock.sleep(30_000);
  const write = () => codeOf(cluster.propose(3, set("key", "v")));
  assert.equal(await write(), "noQuorum");
  cluster.heal();
  await assertWithin(3_000, () =>
    until("a write succeeds", async () => (await write()) === "none"),
  );
});

/** Local reads send no message, so they cannot trigger the catch-up or the recovery under test. */
function untilApplied(
  cluster: MemoryCluster,
  datacenter: number,
  keys: readonly string[],
): Promise<void> {
  let applied = 0;
  return until(`datacenter ${datacenter} has every write`, async () => {
    while (
      applied < keys.length &&
      (await cluster.local(datacenter, keys[applied])) === keys[applied]
    )
      applied++;
    return applied === keys.length;
  });
}
