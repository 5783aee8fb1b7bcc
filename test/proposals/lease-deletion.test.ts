/** How fast, and by whom, the keys of ended leases are deleted: LEASES 11 to 12, and L3. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed, set, until } from "../support/virtual-cluster.ts";

const { sleep, monotonicMs } = virtualClock;
const call = { idempotencyKey: null, timeoutMs: 60_000 };
const ttlMs = 15_000;
const ROUND_TRIP_MS = 70;
/** A scale model: a full lease has as many pages as a real one, and so takes the same time. */
const SCALE = 32;
const FULL = Math.ceil(defaultLimits.leaseKeysMax / SCALE);
const PAGE = defaultLimits.leasedKeysDeletedMax / SCALE;
const limits = {
  leasedKeysDeletedMax: PAGE,
  leaseCommandsTogether: defaultLimits.leaseCommandsTogether / SCALE,
};

/** A cluster with leases that have just been renewed for the last time. */
async function deadHolder(t, leaseCount: number, keysEach: number, options = { limits }) {
  const cluster = await formed(t, options);
  const replica = cluster.replica(1);
  const leases = [];
  for (let n = 0; n < leaseCount; n++) {
    const { lease } = await replica.grantLease({ ttlMs, ...call });
    leases.push(lease);
    const attach = { kind: "attach", lease, expect: null, value: bytes("host") };
    const all = Array.from({ length: keysEach }, (_, i) => ({ ...attach, key: `actor/${n}/${i}` }));
    while (all.length > 0) await replica.propose({ commands: all.splice(0, 500), ...call });
  }
  /** The number of deletes that each voter has proposed. */
  const deletes = new Map<number, number>();
  const instances = new Set();
  cluster.intercept(({ from, request }) => {
    if (request.kind !== "preAccept" || instances.has(request.id)) return ROUND_TRIP_MS;
    instances.add(request.id);
    for (const { kind } of request.payload.entries.flatMap(({ commands }) => commands))
      if (kind === "deleteLeased") deletes.set(from, (deletes.get(from) ?? 0) + 1);
    return ROUND_TRIP_MS;
  });
  await Promise.all(leases.map((lease) => replica.renewLease({ lease, ...call })));
  const endMs = monotonicMs() + ttlMs;
  const hasKeys = async (datacenter: number, lease): Promise<boolean> =>
    (await cluster.process(datacenter).store.leaseKeys(lease, { after: null, limit: 1 })).length >
    0;
  return {
    cluster,
    leases,
    deletes,
    hasKeys,
    proposed: () => [...deletes.values()].reduce((sum, count) => sum + count, 0),
    /** Resolves with the time from the end of the TTL until these datacenters have no key left. */
    async goneAfterMs(datacenters = [1, 2, 3]): Promise<number> {
      for (const datacenter of datacenters)
        for (const lease of leases)
          while ((await hasKeys(datacenter, lease)) && monotonicMs() < endMs + 120_000)
            await sleep(20);
      return monotonicMs() - endMs;
    },
  };
}

/** Grants a lease with the one key `key`. */
async function lock(cluster, key: string, ttlMs: number) {
  const firstWrite = { key, value: bytes("held"), expect: null };
  return (await cluster.replica(1).grantLease({ ttlMs, firstWrite, ...call })).lease;
}

async function timed(work: Promise<unknown>): Promise<number> {
  const startMs = monotonicMs();
  await work;
  return monotonicMs() - startMs;
}

test("L3: the 10,000 keys of a lease are gone 3 s after its TTL, and are deleted once", async (t) => {
  const { goneAfterMs, proposed } = await deadHolder(t, 1, 10_000, {});
  const lateMs = await goneAfterMs();
  t.diagnostic(`${lateMs} ms`);
  assert.ok(lateMs > 0 && lateMs <= 3_000, `${lateMs} ms`);
  assert.equal(proposed(), 10_000);
});

for (const count of [1, 2, 10])
  test(`L3: ${count} full leases take a round trip for each 2,000 keys`, async (t) => {
    const { goneAfterMs, proposed } = await deadHolder(t, count, FULL);
    const lateMs = await goneAfterMs();
    t.diagnostic(`${lateMs} ms`);
    // The other 2 s of L3 are for a voter that fails.
    assert.ok(lateMs <= 3_000 + (ROUND_TRIP_MS * count * 10_000) / 2_000, `${lateMs} ms`);
    assert.equal(proposed(), count * FULL);
  });

test("step 11: a lock expires in time while the keys of 20 full leases are deleted", async (t) => {
  // With one voter, the same process deletes all keys. The slow store makes that take long.
  const options = { datacenters: 1, limits };
  const { cluster, leases, hasKeys, goneAfterMs } = await deadHolder(t, 20, FULL, options);
  await lock(cluster, "lock", ttlMs + 2_000);
  const held = await lock(cluster, "held", 60_000);
  await sleep(ttlMs);
  cluster.datacenter(1).hooks.latency = () => sleep(10);
  await sleep(2_000);
  const lateMs = await timed(
    until("the lock is free", async () => (await cluster.local(1, "lock")) === null),
  );
  assert.ok(lateMs <= 3_000, `${lateMs} ms`);

  const replica = cluster.replica(1);
  const commands = Array.from({ length: 512 }, (_, i) => set(`bulk/${i}`, "x"));
  for (const [name, request] of Object.entries({
    renewal: () => replica.renewLease({ lease: held, ...call }),
    grant: () => replica.grantLease({ ttlMs, ...call }),
    write: () => cluster.propose(1, set("small", "x")),
    "whole batch": () => replica.propose({ commands, ...call }),
  })) {
    const tookMs = await timed(request());
    assert.ok(tookMs < 300, `${name}: ${tookMs} ms`);
  }
  assert.ok(await hasKeys(1, leases[0]), "the deletion is still running");
  assert.ok((await goneAfterMs([1])) < 60_000);
});

test("step 11: locks that expire all the time do not slow down a large lease", async (t) => {
  const { cluster, goneAfterMs } = await deadHolder(t, 1, 8 * FULL);
  const locks = Array.from({ length: 500 }, (_, i) =>
    sleep(10 * i).then(() => lock(cluster, `lock/${i}`, ttlMs)),
  );
  await Promise.all(locks);
  const lateMs = await goneAfterMs();
  t.diagnostic(`${lateMs} ms`);
  assert.ok(lateMs <= 5_000 + (ROUND_TRIP_MS * 80_000) / 2_000, `${lateMs} ms`);
});

test("step 11c: other voters leave a long deletion alone, and one takes over if it stops", async (t) => {
  const keys = 20 * FULL;
  const { cluster, deletes, proposed, goneAfterMs } = await deadHolder(t, 1, keys);
  await until("half of the keys are deleted", () => proposed() >= keys / 2);
  const [first, ...joined] = deletes.keys();
  assert.deepEqual(joined, []);
  await cluster.process(first).kill();
  const lateMs = await goneAfterMs([1, 2, 3].filter((datacenter) => datacenter !== first));
  t.diagnostic(`${lateMs} ms`);
  assert.ok(lateMs <= 5_000 + 2_000 + (ROUND_TRIP_MS * keys * SCALE) / 2_000, `${lateMs} ms`);
  assert.equal(deletes.size, 2);
  assert.ok(proposed() <= keys + PAGE, `${proposed()} deletes`);
});

for (const datacenter of [1, 2, 3])
  test(`step 12: concurrent revocations at voter ${datacenter} share one deletion`, async (t) => {
    const keys = 5 * FULL;
    const { cluster, leases, deletes, hasKeys } = await deadHolder(t, 1, keys);
    const [lease] = leases;
    const revoke = async () => {
      await cluster.replica(datacenter).endLease({ lease, ...call });
      assert.equal(await hasKeys(datacenter, lease), false);
    };
    await Promise.all([revoke(), revoke(), revoke()]);
    // The entry of each revocation has the first keys.
    assert.deepEqual([...deletes], [[datacenter, keys + 2 * limits.leaseCommandsTogether]]);
  });

test("step 12: a revocation continues the deletion that an expiry has begun", async (t) => {
  const keys = 5 * FULL;
  const { cluster, leases, deletes, proposed, hasKeys } = await deadHolder(t, 1, keys);
  await until("the deletion has begun", () => proposed() > 0);
  const [[datacenter], [lease]] = [deletes.keys(), leases];
  assert.equal(await cluster.replica(datacenter).endLease({ lease, ...call }), false);
  assert.equal(await hasKeys(datacenter, lease), false);
  assert.ok(proposed() <= keys + limits.leaseCommandsTogether, `${proposed()} deletes`);
});

for (const fault of ["fail", "change nothing"])
  test(`step 11: the loop sleeps between rounds whose deletes ${fault}`, async (t) => {
    const options = { datacenters: 1, limits };
    const { cluster, leases, goneAfterMs } = await deadHolder(t, 1, FULL, options);
    const stuck = await cluster.process(1).store.leaseKeys(leases[0], { after: null, limit: PAGE });
    await cluster.process(1).stop();
    let [pages, isBroken] = [0, true];
    await cluster.start(1, {
      store: (store) => ({
        ...store,
        async leaseKeys(lease, page) {
          await sleep(1);
          // The first page is deleted, so the fault meets a loop that does not sleep.
          if (!isBroken || page.limit < PAGE || ++pages === 1) return store.leaseKeys(lease, page);
          if (fault === "fail") throw new EpoxyError("notReady", "the store cannot be reached");
          return stuck;
        },
      }),
    });
    await until("the deletion has begun", () => pages > 0);
    await sleep(5_000);
    assert.ok(pages > 5 && pages < 15, `${pages} pages`);
    isBroken = false;
    assert.ok((await timed(goneAfterMs([1]))) < 1_000);
  });
