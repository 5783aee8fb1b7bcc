/** Leases beside many or large writes, on a slow store: LEASES 13 and 13a, and CONSUL 11a. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { slotOf } from "../../protocol/ids.ts";
import { Secret } from "../../server/access/secret.ts";
import { consulCluster } from "../consul/virtual-gateways.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, codeOf, formed, set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep, monotonicMs } = virtualClock;
const call = { idempotencyKey: null, timeoutMs: 10_000 };
const busy = { clock: { ...virtualClock, busyShare: () => 1 } };
/** Each of the writes below fills a batch, as one of 512 keys does. */
const batchBytesMax = 1_000;
const value = "x".repeat(batchBytesMax);

/** A store operation takes twice `oneWayMs`. */
function slowStore(cluster, oneWayMs: number): void {
  cluster.datacenter(1).hooks.latency = () => sleep(oneWayMs);
}

/** Keeps 64 calls in flight for `ms`. @returns how many succeeded */
async function flood(ms: number, write: (writer: number) => Promise<unknown>): Promise<number> {
  const endMs = monotonicMs() + ms;
  let succeeded = 0;
  const repeat = async (_, writer: number) => {
    while (monotonicMs() < endMs)
      if ((await codeOf(write(writer))) === "none") succeeded++;
      else await sleep(500);
  };
  await Promise.all(Array.from({ length: 64 }, repeat));
  return succeeded;
}

const overloads = {
  "queues writes for seconds": { deps: {}, limits: { batchBytesMax } },
  "sheds writes": { deps: busy, limits: { batchBytesMax, inFlightMin: 1 } },
  "is at its limit of requests": { deps: { inFlightMax: 8 }, limits: { batchBytesMax } },
};

for (const [name, { deps, limits }] of Object.entries(overloads)) {
  test(`a client with a prefix token keeps its locks at a server that ${name}`, async (t) => {
    const token = "a-secret-of-the-team";
    const tokens = [{ scope: "write", token: new Secret(token), prefix: "team/" }];
    const { cluster, urlOf } = await virtualDatacenters(t, { ...deps, tokens }, undefined, {
      limits,
    });
    // The client's own writes are multiplexed and throttled beside its renewals.
    const client = virtualClient(t, { endpoints: [urlOf(1)], token });
    const locks = [];
    for (let i = 0; i < 4; i++, await sleep(500))
      locks.push(await client.elect(`team/locks/${i}`, "held", { ttlMs: 6_000 }));
    slowStore(cluster, 50);
    const written = await flood(12_000, (i) => client.put(`team/${i}`, value));
    assert.deepEqual(
      locks.map(({ signal }) => signal.reason?.message),
      Array(4).fill(undefined),
    );
    assert.ok(written > 30, `${written} writes`);
  });

  test(`a gateway promptly renews a session at a server that ${name}`, async (t) => {
    const { cluster, urlOf, gatewayAt } = await consulCluster(t, deps, null, { limits });
    const gateway = await gatewayAt(1);
    const session = await gateway.session();
    slowStore(cluster, 50);
    const writers = Array.from({ length: 64 }, () =>
      virtualClient(t, { endpoints: [urlOf(1)], maxAttempts: 1 }),
    );
    const writing = flood(12_000, (i) => writers[i].put(`bulk/${i}`, value));
    for (let i = 0; i < 8; i++) {
      await sleep(500);
      const startMs = monotonicMs();
      const { status, text } = await gateway.send("PUT", `/v1/session/renew/${session}`);
      assert.equal(status, 200, text);
      assert.ok(monotonicMs() - startMs < 1_500, `${monotonicMs() - startMs} ms`);
    }
    await writing;
  });
}

test("renewals starve no write, even one that needs a whole batch", async (t) => {
  const cluster = await formed(t);
  const replica = cluster.replica(1);
  const { lease } = await replica.grantLease({ ttlMs: 15_000, ...call });
  slowStore(cluster, 30);
  const renewals = Array.from({ length: 200 }, (_, i) =>
    sleep(25 * i).then(() => replica.renewLease({ lease, timeoutMs: 2_000 })),
  );
  await sleep(1_000);
  const commands = Array.from({ length: 512 }, (_, i) => set(`bulk/${i}`, "x"));
  await Promise.all([
    replica.propose({ commands, ...call, timeoutMs: 2_000 }),
    sleep(100).then(() => cluster.propose(1, set("small", "x"), 2_000)),
  ]);
  assert.deepEqual(await Promise.all(renewals), Array(200).fill({ ttlMs: 15_000 }));
});

test("renewals that arrive while the store hangs share one instance", async (t) => {
  const cluster = await formed(t);
  const replica = cluster.replica(1);
  const { lease } = await replica.grantLease({ ttlMs: 15_000, ...call });
  const slot = async () => slotOf((await cluster.propose(1, set("a", "x"))).instance);
  const before = await slot();
  const resumed = sleep(1_200);
  cluster.datacenter(1).hooks.latency = () => resumed;
  await Promise.all(
    Array.from({ length: 20 }, (_, i) =>
      sleep(55 * i).then(() => replica.renewLease({ lease, timeoutMs: 5_000 })),
    ),
  );
  assert.equal((await slot()) - before, 3, "the first renewal, all others, and the write");
});

test("a lease expires in time at a server that queues writes for seconds", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { batchBytesMax } });
  const firstWrite = { key: "lock", value: bytes("held"), expect: null };
  await cluster.replica(1).grantLease({ ttlMs: 2_000, firstWrite, ...call });
  slowStore(cluster, 50);
  const writing = flood(7_000, (i) => cluster.propose(1, set(`bulk/${i}`, value), 60_000));
  await sleep(7_000);
  assert.equal((await cluster.replica(1).read("lock", "local", 1_000)).value, null);
  await writing;
});

test("a lease expires in time beside revocations of leases with many keys", async (t) => {
  // Each batch deletes 4 keys, so these leases take as many batches as ones of 4,608 keys do.
  const limits = { batchEntriesMax: 1, leaseCommandsTogether: 4, leasedKeysDeletedMax: 32 };
  const cluster = await formed(t, { datacenters: 1, limits });
  const replica = cluster.replica(1);
  const leases = [];
  for (let i = 0; i < 32; i++) {
    const { lease } = await replica.grantLease({ ttlMs: 60_000, ...call });
    const attach = { kind: "attach", lease, value: bytes("x"), expect: null };
    const commands = Array.from({ length: 36 }, (_, n) => ({ ...attach, key: `${i}/${n}` }));
    await replica.propose({ commands, ...call });
    leases.push(lease);
  }
  slowStore(cluster, 25);
  const firstWrite = { key: "lock", value: bytes("held"), expect: null };
  await replica.grantLease({ ttlMs: 4_000, firstWrite, ...call });
  const revoking = leases.map((lease) => codeOf(replica.endLease({ lease, timeoutMs: 10_000 })));
  await sleep(10_000);
  assert.equal((await replica.read("lock", "local", 1_000)).value, null);
  await Promise.all(revoking);
});

test("a busy server counts the keys of transactions, and sheds a few large ones", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t, busy, undefined, {
    limits: { batchEntriesMax: 1, inFlightMin: 100 },
  });
  slowStore(cluster, 50);
  const client = virtualClient(t, { endpoints: [urlOf(1)], maxAttempts: 1 });
  const txn = (i: number) =>
    client.txn({
      checks: Array.from({ length: 5 }, (_, n) => ({ key: `absent/${n}`, expectOneOf: [null] })),
      commands: Array.from({ length: 5 }, (_, n) => ({ kind: "set", key: `${i}/${n}`, value })),
    });
  const first = Promise.all(Array.from({ length: 24 }, (_, i) => txn(i)));
  await sleep(1_500);
  assert.equal(await codeOf(txn(24)), "overloaded");
  await first;
});

test("keys with a TTL leave leases for locks, even if they fill their reserve", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t, {}, undefined, {
    limits: { leasesMax: 20 },
  });
  const client = virtualClient(t, { endpoints: [urlOf(1)], maxAttempts: 1 });
  const ttlMs = 1_800_000;
  for (let i = 0; i < 20; i++) await client.put(`sessions/${i}`, "x", { ttlMs });
  const replaces = (await client.get("sessions/0")).lease;
  const replace = () => cluster.replica(1).grantLease({ ttlMs, forKey: true, replaces, ...call });
  const codes = [];
  for (let i = 0; i < 3; i++) codes.push(await codeOf(replace()));
  for (let i = 0; i < 3; i++) codes.push(await codeOf(client.elect(`${i}`, "x", { waitMs: 0 })));
  assert.deepEqual(codes, ["none", "none", "overloaded", "none", "none", "overloaded"]);
});
