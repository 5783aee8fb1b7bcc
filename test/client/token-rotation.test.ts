/** The option `token` as a function. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { identityDeps } from "../support/expiry.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const LIFETIME_MS = 10_000;

const writers = (...texts: string[]) =>
  texts.map((text) => ({ scope: "write" as const, token: new Secret(text) }));

async function setUp(t: TestContext) {
  const tokens = live(writers("old"));
  const { urlOf } = await virtualDatacenters(t, { tokens });
  return {
    tokens,
    connect: (token: string | (() => string)) => virtualClient(t, { endpoints: [urlOf(1)], token }),
  };
}

test("a leadership and a watch outlast a rotation", async (t) => {
  const { tokens, connect } = await setUp(t);
  let current = "old";
  const client = connect(() => `${current}\n`);
  const leadership = await client.elect("primary", "paris", { ttlMs: 5_000 });
  const watch = client.watch({ prefix: "config/", gapFirst: true });
  await watch.next();
  const event = watch.next();
  for (const lines of [["old", "new"], ["new", "old"], ["new"]]) {
    tokens.set(writers(...lines));
    current = lines[0];
    await virtualClock.sleep(10_000);
  }
  await connect("new").put("config/a", "1");
  assert.deepEqual([(await event).value.data.key, leadership.isValid()], ["config/a", true]);
});

test("a request or a watch whose token was replaced in flight is sent once more", async (t) => {
  const { connect } = await setUp(t);
  const changing = () => {
    const texts = ["revoked"];
    return connect(() => texts.shift() ?? "old");
  };
  assert.equal((await changing().put("a", "1")).version, 1);
  assert.equal((await changing().watch({ gapFirst: true }).next()).value.event, "gap");
  let count = 0;
  const unknown = connect(() => `unknown-${count++}`);
  await assert.rejects(unknown.put("a", "2"), { name: "NothingHappened", status: 401 });
  await assert.rejects(unknown.watch().next(), { name: "NothingHappened", status: 401 });
});

test("concurrent requests never borrow each other's token", async (t) => {
  const { tokens, connect } = await setUp(t);
  tokens.set(["a", "b"].map((name) => ({ scope: "write", token: new Secret(name), prefix: name })));
  const order = [..."aaaabbbaab"];
  const texts = ["a", ...order];
  const client = connect(() => texts.shift() ?? "");
  await client.put("a", "1");
  const written = await Promise.all(order.map((name, i) => client.put(`${name}${i}`, "1")));
  assert.equal(written.length, order.length);
});

test("a token function that fails sends nothing, and does not hide an unknown outcome", async (t) => {
  const stub = virtualStub(t, () => "reset");
  const connect = (token: () => unknown) =>
    virtualClient(t, { endpoints: [stub.url], token, maxAttempts: 2 });
  const asynchronous = connect(async () => "a-token");
  await assert.rejects(asynchronous.put("a", "1"), {
    name: "NothingHappened",
    code: "unauthenticated",
    message: /synchronously/,
  });
  assert.deepEqual(stub.seen, []);
  const texts = ["a-token"];
  await assert.rejects(
    connect(() => texts.shift() ?? assert.fail("the file is gone")).put("a", "1"),
    { name: "OutcomeUnknown" },
  );
});

async function withExpiry(t: TestContext) {
  const { deps, sign } = await identityDeps();
  const [old, next] = [await sign(LIFETIME_MS), await sign(3_600_000)];
  const responses = new Set<string>();
  const { urlOf } = await virtualDatacenters(t, deps, (app) =>
    app.addHook("onResponse", async ({ url }, { statusCode }) => {
      responses.add(`${url} ${statusCode}`);
    }),
  );
  const runtime = virtualRuntime(t);
  const agent = virtualAgent(runtime);
  const current = { token: old };
  const streams: string[] = [];
  const client = virtualClient(
    t,
    { endpoints: [urlOf(1), urlOf(2)], token: () => current.token },
    {
      runtime,
      agent: {
        ...agent,
        openStream: (request) => streams.push(request.url) && agent.openStream(request),
      },
    },
  );
  const other = virtualClient(t, { endpoints: [urlOf(3)], token: next });
  const expiresInMs = () => deps.checkJwt(old).jwt.expiresAtMs - virtualClock.wallMs();
  return { client, other, current, next, streams, responses, urlOf, expiresInMs };
}

test("a watch and a cache resume where their JWT expired, even if it was replaced late", async (t) => {
  const { client, other, current, next, streams, urlOf, expiresInMs } = await withExpiry(t);
  const cache = await client.cache("config/");
  const watch = client.watch({ prefix: "config/", gapFirst: true });
  await watch.next();
  // This is 59 s after the token's `exp`, and within the allowed clock skew.
  virtualClock.after(expiresInMs() - 1_000, () => (current.token = next));
  for (let version = 1; version <= 12; version++) {
    const event = watch.next();
    await other.put("config/a", "1");
    assert.equal((await event).value.data?.version, version);
    await virtualClock.sleep(LIFETIME_MS / 10);
  }
  assert.equal(cache.get("config/a")?.version, 12);
  assert.equal(streams.length, 4);
  for (const url of streams.slice(2))
    assert.ok(url.startsWith(urlOf(1)) && /after=(?!0(:|%3A)0-0)/.test(url), url);
});

test("a watch whose JWT is not replaced ends with an error, and yields nothing newer", async (t) => {
  const { client, other, expiresInMs } = await withExpiry(t);
  const watch = client.watch({ gapFirst: true });
  await watch.next();
  const ended = assert.rejects(watch.next(), { name: "NothingHappened", code: "unauthenticated" });
  await virtualClock.sleep(expiresInMs());
  await other.put("secret", "1");
  await ended;
});

test("multiplexed writes whose JWT expires on the way are resent, and apply once", async (t) => {
  const { client, other, current, next, responses, expiresInMs } = await withExpiry(t);
  await client.put("warm", "1");
  virtualClock.after(expiresInMs(), () => (current.token = next));
  await virtualClock.sleep(expiresInMs() - 10);
  const keys = ["a", "b", "c"];
  const adds = [];
  for (let ms = 0; ms < 20; ms++, await virtualClock.sleep(1))
    adds.push(...keys.map((key) => client.add(key, 1)));
  await Promise.all(adds);
  for (const key of keys) assert.equal((await other.get(key))?.version, 20);
  assert.ok(responses.has("/v1/joined 200") && responses.has("/v1/joined 401"));
});

for (const expiryMs of [1_000, 2_000, 3_000, 4_000, 5_000, 8_000, 9_000, 10_000, 11_000])
  test(`CLIENT 9b: a JWT that expires ${expiryMs} ms into a partition does not hold a watch there`, async (t) => {
    const { deps, sign } = await identityDeps();
    const partitionAtMs = virtualClock.wallMs() + 5_000;
    const [old, next] = [await sign(5_000 + expiryMs), await sign(3_600_000)];
    const { urlOf, cluster } = await virtualDatacenters(t, deps);
    let token = old;
    const client = virtualClient(t, { endpoints: [1, 2, 3].map(urlOf), token: () => token });
    const watch = client.watch({ gapFirst: true });
    await watch.next();
    token = next;
    await virtualClock.sleep(partitionAtMs - virtualClock.wallMs() - 200);
    await Promise.all([watch.next(), client.put("a", "1")]);
    const moved = watch.next();
    await virtualClock.sleep(partitionAtMs - virtualClock.wallMs());
    cluster.isolate(1);
    assert.equal((await moved).value.event, "gap");
    const pauseMs = virtualClock.wallMs() - partitionAtMs;
    assert.ok(pauseMs <= 12_000, `${pauseMs}`);
  });
