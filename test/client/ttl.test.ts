/** `put` with `ttlMs`, against the real routes and replicas on the virtual clock. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { exportPrefix } from "../../admin/bulk/export.ts";
import { NothingHappened, OutcomeUnknown } from "../../epoxy-client/src/client.ts";
import { Secret } from "../../server/access/secret.ts";
import type { DepsChange } from "../server/fake-replica.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const ttlMs = 10_000;
/** LEASES L3. */
const goneMs = ttlMs + 5_000;
const sleep = (ms: number) => new Promise<void>((resolve) => void virtualClock.after(ms, resolve));

/**
 * A request for a path in `faults` gets that status without being executed: 429 is a refusal, and
 * 502 an unknown outcome.
 */
async function start(t: TestContext, deps: DepsChange = {}) {
  const faults = new Map<string, number>();
  const delaysMs: number[] = [];
  const paths: string[] = [];
  const { cluster, urlOf } = await virtualDatacenters(t, deps, (app) => {
    app.addHook("preHandler", async ({ url }, reply) => {
      paths.push(url);
      if (url === "/v1/proposals") await sleep(delaysMs.shift() ?? 0);
      const status = faults.get(url);
      return status === undefined ? undefined : reply.code(status).send({});
    });
  });
  const connect = (datacenter: number, token?: string) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)], maxAttempts: 1, token });
  const leases = async () => (await cluster.replica(1).leases(null, 100)).entries.length;
  return { client: connect(1), connect, leases, faults, delaysMs, paths };
}

test("the key outlives its TTL and then expires, unless a later put replaces the TTL", async (t) => {
  const { client, leases, paths } = await start(t);
  for (const key of ["a/b", "permanent", "longer"])
    assert.equal((await client.put(key, "v", { ttlMs })).version, 1);
  await client.put("permanent", "w", { ttlMs: undefined });
  await client.put("longer", "w", { ttlMs: 60_000, ifVersion: 1 });
  paths.length = 0;
  await sleep(ttlMs - 500);
  assert.deepEqual(
    paths.filter((path) => !path.includes("/release")),
    [],
    "nothing is renewed",
  );
  assert.equal((await client.get("a/b"))?.value, "v");
  await sleep(5_500);
  const { entries } = await client.list({ read: "linearizable" });
  assert.deepEqual([entries.map(({ key }) => key), await leases()], [["longer", "permanent"], 1]);
});

test("a refused write leaves no lease, and invalid options grant none", async (t) => {
  const { client, leases, faults, paths } = await start(t);
  await client.put("k", "old", { idempotencyKey: "used" });
  for (const idempotencyKey of [undefined, "once", "once"])
    await assert.rejects(client.put("k", "v", { ttlMs, ifAbsent: true, idempotencyKey }), {
      code: "preconditionFailed",
      details: { current: "old", version: 1 },
    });
  await assert.rejects(client.put("k", "v", { ttlMs, idempotencyKey: "used" }), {
    code: "idempotencyKeyReused",
  });
  await assert.rejects(
    client.put("k".repeat(100_000), "v", { ttlMs, idempotencyKey: "long" }),
    NothingHappened,
  );
  for (const wrong of [0, 1_999, 604_800_001])
    await assert.rejects(client.put("k", "v", { ttlMs: wrong }), /from 2000 to 604800000/);
  faults.set("/v1/leases", 502);
  await assert.rejects(client.put("k", "v", { ttlMs }), OutcomeUnknown, "the grant has the write");
  faults.clear();
  faults.set("/v1/leases", 502);
  await assert.rejects(
    client.put("k", "v", { ttlMs, idempotencyKey: "two steps" }),
    NothingHappened,
    "an unknown grant is no unknown write",
  );
  assert.equal(await leases(), 0);

  paths.length = 0;
  await assert.rejects(client.put("k", "v", { ttlMs, lease: "a" }), {
    name: "TypeError",
    message: /either lease or ttlMs/,
  });
  for (const wrong of ["5000", 2_000.5, Number.NaN])
    await assert.rejects(client.put("k", "v", { ttlMs: wrong as number }), TypeError);
  await assert.rejects(client.put("k", "v", { ttlMs, ifAbsent: true, ifExists: true }), {
    code: "badRequest",
  });
  assert.deepEqual(paths, []);
});

test("a retry gets the first response, also from another client and after the expiry, and leaves the key as it is", async (t) => {
  const { client, connect, leases, faults } = await start(t);
  const options = { ttlMs, ifAbsent: true, idempotencyKey: "i".repeat(256) };
  const first = await client.put("k", "v", options);
  await sleep(ttlMs - 1_000);
  assert.deepEqual(await connect(2).put("k", "v", options), first);
  await assert.rejects(client.put("k", "other", options), { code: "idempotencyKeyReused" });
  await assert.rejects(client.put("k", "v", { ...options, ttlMs: 2 * ttlMs }), {
    code: "idempotencyKeyReused",
  });
  faults.set("/v1/proposals", 429);
  await assert.rejects(client.put("k", "v", options), NothingHappened);
  faults.clear();
  assert.deepEqual([(await client.get("k"))?.value, await leases()], ["v", 1]);
  await sleep(6_000);
  assert.equal(await client.get("k"), null, "the retries did not extend the TTL");
  assert.deepEqual(await connect(3).put("k", "v", options), first);
  assert.deepEqual([await client.get("k"), await leases()], [null, 0]);
});

for (const pauseMs of [ttlMs - 1_000, goneMs]) {
  test(`a retry ${pauseMs} ms after a write that was not applied writes once, with the whole TTL`, async (t) => {
    const { client, connect, faults } = await start(t);
    const put = (by = client) => by.put("k", "v", { ttlMs, idempotencyKey: "once" });
    faults.set("/v1/proposals", 502);
    await assert.rejects(put(), OutcomeUnknown);
    faults.set("/v1/leases", 429);
    await assert.rejects(put(), OutcomeUnknown, "a refusal does not settle the first call");
    faults.clear();
    await sleep(pauseMs);
    const written = await put();
    await sleep(ttlMs - 500);
    assert.deepEqual(await put(connect(2)), written);
    assert.equal((await client.get("k"))?.version, 1);
    await sleep(5_500);
    assert.equal(await client.get("k"), null);
  });
}

test("a write that is slower than its TTL gets another lease", async (t) => {
  const { client, delaysMs, paths } = await start(t);
  delaysMs.push(goneMs);
  const options = { ttlMs, timeoutMs: 60_000, idempotencyKey: "two steps" };
  assert.equal((await client.put("k", "v", options)).version, 1);
  assert.equal(paths.filter((path) => path === "/v1/leases").length, 2);
});

test("a token that is limited to a prefix gives its own keys a TTL, and leaves no lease for others", async (t) => {
  const token = "the-token-of-one-team";
  const { connect, leases } = await start(t, {
    tokens: [{ scope: "write", token: new Secret(token), prefix: "team/" }],
  });
  const client = connect(1, token);
  for (const idempotencyKey of [undefined, "a"])
    await assert.rejects(client.put("other/k", "v", { ttlMs, idempotencyKey }), {
      code: "forbidden",
    });
  assert.equal(await leases(), 0);
  const put = () => client.put("team/k", "v", { ttlMs, idempotencyKey: "b" });
  assert.deepEqual(await put(), await put());
  await sleep(goneMs);
  assert.equal(await client.get("team/k"), null);
});

test("a put that replaces a TTL releases the previous long lease, unless that has a holder or another key", async (t) => {
  const { client, connect, leases } = await start(t);
  const weekMs = 7 * 24 * 3_600_000;
  for (const next of [weekMs, weekMs, ttlMs, weekMs]) await client.put("k", "v", { ttlMs: next });
  await client.put("k", "v", { ttlMs: weekMs, idempotencyKey: "once" });
  await sleep(goneMs);
  assert.equal(await leases(), 1);
  await assert.rejects(client.put("k", "w", { ttlMs, ifAbsent: true }), {
    code: "preconditionFailed",
  });

  await connect(2).put("other", "v", { lease: (await client.get("k"))?.lease });
  await client.put("k", "v", { ttlMs: weekMs });
  await sleep(1_000);
  assert.deepEqual([(await client.get("other"))?.value, await leases()], ["v", 2]);

  const held = await client.lease({ ttlMs: weekMs });
  await client.put("held", "v", { lease: held });
  await client.put("held", "v", { ttlMs });
  assert.equal(await client.renewLease(held.id), true);
});

test("a client that is closed right after a put still releases the previous lease", async (t) => {
  const { connect, leases } = await start(t);
  for (let i = 0; i < 3; i++) {
    const client = connect(1);
    await client.put("k", "v", { ttlMs: 86_400_000 });
    await client.close();
  }
  assert.equal(await leases(), 1);
});

test("an export that begins at a learner has the time that a key has left", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const serve = async (datacenter: number) => {
    const { replica, store } = cluster.process(datacenter);
    const { limits, formats } = cluster;
    return (await virtualServer(t, { limits, formats, replica, store })).url;
  };
  const assertLeft = async (expectedMs: number, endpoints: string[], prefix = "invite/") => {
    const pages: string[] = [];
    const onPage = (lines: string) => void pages.push(lines);
    await exportPrefix(virtualClient(t, { endpoints }), { prefix, onPage });
    assert.ok(Math.abs(JSON.parse(pages[1]).ttlMs - expectedMs) < 2_500, pages[1]);
  };
  const voter = await serve(1);
  await virtualClient(t, { endpoints: [voter] }).put("invite/a", "open", { ttlMs: 60_000 });
  await sleep(30_000);
  await assertLeft(30_000, [await serve(4)]);
  await assertLeft(30_000, [await serve(4), "http://down.test"]);

  await cluster.process(4).stop();
  await cluster.start(4);
  await sleep(5_000);
  const learner = await serve(4);
  await assertLeft(25_000, [learner, voter]);

  // The voter does not know this lease.
  cluster.isolate(1);
  await virtualClient(t, { endpoints: [await serve(2)] }).put("new/a", "open", { ttlMs: 60_000 });
  await assertLeft(60_000, [learner, voter], "new/");
});
