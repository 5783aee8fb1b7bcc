/**
 * The release of unused leases, and the limits that it serves (spec/LEASES.md steps 29 and 30),
 * through the client and the routes.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { createRng } from "../../sim/random.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const { sleep, monotonicMs } = virtualClock;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

async function start(t, options = {}) {
  const { cluster, urlOf } = await virtualDatacenters(t, {}, undefined, options);
  const [client, remote] = [1, 3].map((datacenter) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)] }),
  );
  const count = async () => (await cluster.replica(1).leases(null, 1_000)).entries.length;
  const putFor = async (key, ttlMs) => {
    await client.put(key, "v", { ttlMs });
    return (await client.get(key)).lease;
  };
  return { cluster, client, remote, count, putFor };
}

for (const ttlMs of [HOUR_MS, DAY_MS])
  test(`L9: a write in another region that races with the release of a lease of ${ttlMs} ms is kept or refused`, async (t) => {
    const { cluster, client, remote, putFor } = await start(t);
    cluster.intercept(({ from, to }) => 40 * Math.abs(from - to));
    const outcomes = new Set();
    for (let delayMs = 0; delayMs < 300; delayMs += 12) {
      const key = `k${delayMs}`;
      const lease = await putFor(key, ttlMs);
      const replaced = client
        .put(key, "extended", { ttlMs })
        .then(() => client.revokeLease(lease, { ifUnused: true }));
      await sleep(delayMs);
      outcomes.add(await codeOf(remote.put(key, "edited", { lease })));
      await replaced;
    }
    await sleep(5_000);
    assert.equal((await client.list({ read: "linearizable" })).entries.length, 25);
    assert.deepEqual([...outcomes], ["none", "leaseNotFound"]);
  });

test("step 29a: a replaced lease of an hour still takes keys", async (t) => {
  const { client, putFor } = await start(t);
  const lease = await putFor("job", HOUR_MS);
  await putFor("job", HOUR_MS);
  await sleep(1_000);
  assert.equal(await codeOf(client.put("job/input", "data", { lease })), "none");
});

test("steps 29a and 30: unused short leases take at most half of their limit, and then give way to new keys", async (t) => {
  const { count, putFor } = await start(t, {
    limits: { leasesMax: 20, unusedLeaseMs: 5_000, leaseRescanMs: 2_000 },
  });
  for (let i = 0; i < 50; i++) await putFor("session", HOUR_MS);
  await sleep(100);
  assert.ok((await count()) <= 10);
  for (let i = 0; i < 9; i++) await putFor(`new/${i}`, HOUR_MS);
  await sleep(10_000);
  assert.equal(await count(), 10);
});

test("step 14: a learner gets the attachments that a lease counts during its snapshot transfer", async (t) => {
  const { cluster, client, putFor } = await start(t, {
    datacenters: 4,
    voters: 3,
    limits: { snapshotPageEntries: 1 },
  });
  const leases = [await putFor("a", DAY_MS), await putFor("b", DAY_MS)];
  cluster.disableAutoLearn();
  await cluster.join(4);
  const recordsAt = (datacenter) => cluster.process(datacenter).store.read("lease", leases);
  for (let cursor = "", done = false, isChanged = false; !done; ) {
    const page = await cluster.replica(4).learnPage({ source: 1, cursor });
    assert.equal(page.problem, undefined);
    ({ cursor, done } = page);
    if (isChanged || (await recordsAt(4)).every((record) => record === null)) continue;
    for (const lease of leases)
      await client
        .revokeLease(lease, { ifUnused: true })
        .then(() => client.put(lease, "v", { lease }));
    isChanged = true;
  }
  assert.deepEqual(
    await recordsAt(4),
    Array(2).fill({ ttlMs: DAY_MS, renewals: 0, attachments: 1 }),
  );
});

test("step 2: an ordinary lease never draws the mark of a lease for one key", async (t) => {
  const rng = createRng("ids");
  const planted = [];
  const cluster = await formed(t, {
    datacenters: 1,
    random: { ...rng, id: () => planted.pop() ?? rng.id() },
  });
  planted.push("f".repeat(32));
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: DAY_MS, idempotencyKey: null, timeoutMs: 1_000 });
  assert.deepEqual(
    [planted, await cluster.replica(1).releaseLease({ lease, timeoutMs: 1_000 })],
    [[], false],
  );
});

for (const [limit, ttlMs] of Object.entries({ longLeasesMax: DAY_MS, leasesMax: HOUR_MS }))
  test(`at ${limit}, new TTLs fail, while the client keeps its lock, reads, writes and extends TTLs`, async (t) => {
    const { client, putFor } = await start(t, { limits: { [limit]: 4 } });
    const { signal } = await client.elect("leader", "me", { ttlMs: 2_000 });
    for (let i = 0; (await codeOf(putFor(`session/${i}`, ttlMs))) === "none"; ) i++;
    const refused = [];
    for (let round = 0; round < 10; round++) {
      const startMs = monotonicMs();
      for (let i = 0; i < 20; i++)
        refused.push(client.put("new", "v", { ttlMs, timeoutMs: 1_500 }).catch((error) => error));
      await (ttlMs === DAY_MS ? Promise.all(refused) : sleep(20));
      await Promise.all([
        client.put("plain", "v"),
        client.get("plain"),
        putFor("session/0", ttlMs),
      ]);
      assert.ok(monotonicMs() - startMs < 100);
      await sleep(400);
    }
    for (const { status, code, details } of await Promise.all(refused))
      assert.deepEqual(
        [status, code, details.reason],
        [429, "overloaded", ttlMs === DAY_MS ? "longLeaseLimit" : "leaseLimit"],
      );
    assert.equal(signal.aborted, false);
  });

test("at leasesMax, a put waits for a short lease to expire", async (t) => {
  const { putFor } = await start(t, { limits: { leasesMax: 1 } });
  await putFor("a", 2_000);
  assert.equal(await codeOf(putFor("b", 2_000)), "none");
});

for (const reason of [undefined, "busyKeys"])
  test(`refusals ${reason === undefined ? "for overload hold back no renewal" : "for busy keys hold back nothing"}`, async (t) => {
    const refusal = {
      status: 429,
      body: { error: { code: "overloaded", message: "refused", reason } },
    };
    const stub = virtualStub(t, ({ url }) =>
      url.includes("leases") ? { status: 200, body: { ttlMs: 2_000, ended: true } } : refusal,
    );
    const client = virtualClient(t, { endpoints: [stub.url], maxAttempts: 1, timeoutMs: 20 });
    for (let i = 0; i < 12; i++) await codeOf(client.put("k", "v"));
    assert.equal(await client.renewLease("a"), true);
    assert.equal(
      await codeOf(client.revokeLease("a")),
      reason === undefined ? "overloaded" : "none",
    );
  });

test(`the refusal of a retried put keeps the key that the first call wrote`, async (t) => {
  let refuses = false;
  const limitBodies = (app) =>
    app.addHook("preHandler", async ({ url }) => {
      if (refuses && url === "/v1/proposals")
        throw new EpoxyError("tooLarge", "this endpoint takes smaller bodies");
    });
  const { cluster, urlOf } = await virtualDatacenters(t, {}, limitBodies);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const put = (idempotencyKey) =>
    codeOf(client.put("k", "v", { ttlMs: DAY_MS, ifAbsent: true, idempotencyKey }));
  assert.deepEqual([await put("first"), await put("second")], ["none", "preconditionFailed"]);
  refuses = true;
  assert.equal(await put("first"), "tooLarge");
  assert.deepEqual(
    [(await client.get("k"))?.value, (await cluster.replica(1).leases(null, 10)).entries.length],
    ["v", 1],
  );
});
