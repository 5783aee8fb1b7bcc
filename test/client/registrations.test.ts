/** `register` on real replicas, in virtual time: spec/CLIENT-CONTRACT.md steps 17 to 19. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { text } from "../../epoxy-client/src/client.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
const ttlMs = 3_000;
/** A round has passed after this long. */
const roundMs = ttlMs / 3 + 200;
/** A lease without renewals has expired after this long. */
const expiryMs = ttlMs + 5_000;
const key = "workers/7";

async function stage(t, deps = {}, options = undefined, prepare = undefined) {
  const staged = await virtualDatacenters(t, deps, prepare, options);
  const connect = (datacenter = 1, more = {}) =>
    virtualClient(t, { endpoints: [staged.urlOf(datacenter)], ...more });
  const read = () => staged.cluster.read(3, key);
  return { ...staged, connect, read, client: connect(), other: connect(2) };
}

test("ten workers keep their keys through an outage of the quorum that outlasts the TTL", async (t) => {
  const { cluster, urlOf, other } = await stage(t);
  const registrations = await Promise.all(
    Array.from({ length: 10 }, (_, i) => {
      const endpoints = [0, 1, 2].map((n) => urlOf(1 + ((i + n) % 3)));
      return virtualClient(t, { endpoints }).register(`workers/${i}`, "paris", { ttlMs });
    }),
  );
  const list = async () => (await other.list({ prefix: "workers/" })).entries;
  const failing = () => registrations.filter(({ error }) => error !== null).length;
  const before = await list();
  for (const datacenter of [1, 2]) cluster.isolate(datacenter);
  await sleep(3 * ttlMs);
  assert.equal(failing(), 10);
  cluster.heal();
  await sleep(expiryMs);
  assert.equal(before.length, 10);
  assert.deepEqual(await list(), before, "the versions show that no key was deleted in between");
  assert.equal(failing(), 0);
});

describe("the key returns", () => {
  test("after it has expired while the client was cut off", async (t) => {
    const { client, servers, read } = await stage(t);
    await client.register(key, "paris", { ttlMs });
    servers[0].isPaused = true;
    await sleep(expiryMs);
    assert.equal(await read(), null);
    servers[0].isPaused = false;
    await sleep(2 * roundMs);
    assert.equal(await read(), "paris");
  });

  test("after a delete", async (t) => {
    const { client, other, read } = await stage(t);
    await client.register(key, "paris", { ttlMs });
    await other.delete(key);
    await sleep(roundMs);
    assert.equal(await read(), "paris");
  });

  test("within 20 s of a delete, however long the TTL is", async (t) => {
    const { client, other, read } = await stage(t);
    await client.register(key, "paris", { ttlMs: 86_400_000 });
    await other.delete(key);
    await sleep(20_200);
    assert.equal(await read(), "paris");
  });

  test("after a revocation, with a lease that close revokes", async (t) => {
    const { client, other, read } = await stage(t);
    const registration = await client.register(key, "paris", { ttlMs });
    await other.revokeLease((await other.get(key)).lease);
    await sleep(roundMs);
    assert.equal(await read(), "paris");
    await registration.close();
    assert.equal(await read(), null);
  });

  test("when a refused token works again", async (t) => {
    let token = "a-secret-of-the-team";
    const tokens = [{ scope: "write", token: new Secret(token), prefix: "workers/" }];
    const { connect, read } = await stage(t, { tokens });
    const registration = await connect(1, { token: () => token }).register(key, "paris", { ttlMs });
    token = "a-secret-that-is-wrong";
    await sleep(expiryMs);
    assert.deepEqual([registration.error.status, await read()], [401, null]);
    token = "a-secret-of-the-team";
    await sleep(roundMs);
    assert.deepEqual([registration.error, await read()], [null, "paris"]);
  });

  test("when there is room for a lease again", async (t) => {
    const { cluster, client, other, read } = await stage(t);
    const registration = await client.register(key, "paris", { ttlMs });
    cluster.limits.leasesMax = 0;
    await other.revokeLease((await other.get(key)).lease);
    await sleep(2 * roundMs);
    assert.deepEqual([registration.error.code, await read()], ["overloaded", null]);
    cluster.limits.leasesMax = 10;
    await sleep(2 * roundMs);
    assert.equal(await read(), "paris");
  });
});

describe("of two registrations of one key", () => {
  async function both(t) {
    const staged = await stage(t);
    const first = await staged.client.register(key, "first", { ttlMs });
    const second = await staged.other.register(key, "second", { ttlMs });
    return { ...staged, first, second, written: await staged.other.get(key) };
  }

  test("the later one keeps it", async (t) => {
    const { other, written } = await both(t);
    await sleep(3 * roundMs);
    assert.deepEqual([written.value, await other.get(key)], ["second", written]);
  });

  test("closing the earlier one leaves it", async (t) => {
    const { first, other, written } = await both(t);
    await first.close();
    assert.deepEqual(await other.get(key), written);
  });

  test("the earlier one takes it back when the later one closes", async (t) => {
    const { second, read } = await both(t);
    await second.close();
    await sleep(roundMs);
    assert.equal(await read(), "first");
  });
});

test("a registration that finds its key absent does not replace a write that came first", async (t) => {
  let beforeWrite = null;
  const prepare = (app) =>
    app.addHook("preHandler", async ({ url }) => {
      if (url !== "/v1/proposals") return;
      const run = beforeWrite;
      beforeWrite = null;
      await run?.();
    });
  const { client, other, read } = await stage(t, {}, undefined, prepare);
  const registration = await client.register(key, "paris", { ttlMs });
  await other.delete(key);
  beforeWrite = () => other.put(key, "tokyo");
  await sleep(roundMs);
  assert.deepEqual([registration.error, await read()], [null, "tokyo"]);
});

describe("closing", () => {
  test("a registration deletes its key for good", async (t) => {
    const { client, read } = await stage(t);
    await (await client.register(key, "paris", { ttlMs })).close();
    assert.equal(await read(), null);
    await sleep(2 * roundMs);
    assert.equal(await read(), null);
  });

  test("the client deletes the key, and leaves nothing for the registration's close", async (t) => {
    const { client, read } = await stage(t);
    const registration = await client.register(key, "paris", { ttlMs });
    await client.close();
    assert.equal(await read(), null);
    await registration.close();
  });

  test("the client at any moment of the call leaves no key", async (t) => {
    const { connect, read } = await stage(t);
    const outcomes = new Set();
    for (let ms = 0; ms < 40; ms += 2) {
      const client = connect();
      const outcome = client.register(key, "paris").then(
        () => "registered",
        () => "failed",
      );
      await sleep(ms);
      await client.close();
      outcomes.add(await outcome);
      assert.equal(await read(), null, `closed after ${ms} ms`);
    }
    assert.equal(outcomes.size, 2);
  });

  test("reports a failed revocation, and the key expires", async (t) => {
    const { client, servers, read } = await stage(t);
    const registration = await client.register(key, "paris", { ttlMs });
    servers[0].isListening = false;
    servers[0].resetConnections();
    await sleep(10);
    await assert.rejects(registration.close({ timeoutMs: 200 }), { name: "NothingHappened" });
    servers[0].isListening = true;
    await sleep(expiryMs);
    assert.equal(await read(), null);
  });
});

describe("the call fails, and keeps neither a key nor a lease,", () => {
  const refusals = {
    "for a key outside the token's prefix": [["jobs/7", "paris"], { code: "forbidden" }],
    "for a key that is too long": [[key.padEnd(1_025, "7"), "paris"], { name: "NothingHappened" }],
    "for a value that is too large": [[key, "x".repeat(2 ** 20 + 1)], { code: "tooLarge" }],
    "for a TTL that is too short": [[key, "paris", { ttlMs: 1 }], { code: "badRequest" }],
    "for a value that is neither text nor bytes": [[key, { city: "paris" }], TypeError],
  };
  for (const [name, [args, expected]] of Object.entries(refusals))
    test(name, async (t) => {
      const token = "a-secret-of-the-team";
      const admin = "a-secret-of-the-operator";
      const tokens = [
        { scope: "write", token: new Secret(token), prefix: "workers/" },
        { scope: "admin", token: new Secret(admin) },
      ];
      const { connect } = await stage(t, { tokens });
      await assert.rejects(connect(1, { token }).register(...args), expected);
      await sleep(500);
      const operator = connect(1, { token: admin });
      const { leases } = JSON.parse(text((await operator.raw("/v1/leases")).bytes));
      assert.deepEqual([await operator.count(), leases], [0, []]);
    });
});

test("a first write that arrives after the call has failed writes nothing", async (t) => {
  const prepare = (app) =>
    app.addHook("preHandler", async ({ url }) => {
      if (url === "/v1/proposals") await sleep(1_000);
    });
  const { client, cluster } = await stage(t, {}, undefined, prepare);
  const stop = new AbortController();
  void sleep(500).then(() => stop.abort());
  await assert.rejects(client.register(key, "paris", { signal: stop.signal }), {
    name: "OutcomeUnknown",
  });
  await sleep(1_000);
  const { value, version } = await cluster.replica(1).read(key, "linearizable", 1_000);
  assert.deepEqual([value, version], [null, 0]);
});

test("the call's signal does not end the registration", async (t) => {
  const { client, other, read } = await stage(t);
  const stop = new AbortController();
  await client.register(key, "paris", { ttlMs, signal: stop.signal });
  stop.abort();
  await other.delete(key);
  await sleep(roundMs);
  assert.equal(await read(), "paris");
});

test("a client whose first endpoint is a learner keeps its key", async (t) => {
  const { cluster, urlOf, other } = await stage(t, {}, { voters: 2 });
  await cluster.join(3);
  const client = virtualClient(t, { endpoints: [urlOf(3), urlOf(1)] });
  await client.register(key, "paris", { ttlMs });
  const written = await other.get(key);
  await sleep(expiryMs);
  assert.deepEqual([written.value, await other.get(key)], ["paris", written]);
});

test("a registration reports that its endpoint has another cluster, as after a restore", async (t) => {
  const { replica, store } = (await formed(t, { datacenters: 1 })).process(1);
  let restored = {};
  const header = (to) => ({ ...replica.header(to), ...restored });
  const { url } = await virtualServer(t, { replica: { ...replica, header }, store });
  const registration = await virtualClient(t, { endpoints: [url] }).register(key, "v", { ttlMs });
  restored = { clusterId: "restored" };
  await sleep(2 * roundMs);
  assert.equal(registration.error.code, "otherCluster");
});
