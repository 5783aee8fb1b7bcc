/** The metrics of each token's requests and writes, and the limit on its writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { tokenOf } from "../../cli/client-credentials.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { outcomeBytes } from "../../protocol/results.ts";
import { live } from "../../server/access/live.ts";
import { tokenLabelsOf } from "../../server/http/usage.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { configFolder } from "../support/certificates.ts";
import { virtualClient } from "../support/clients.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const [SHOP, BILLING] = ["shop", "billing"].map((name) => `secret-of-the-${name}`);
const text = (bytes) => "x".repeat(bytes);

function load(lines, config = {}) {
  return loadSettings({
    flags: { config: "config" },
    environment: { EPOXY_WRITE_TOKEN_FILE: "tokens" },
    readFile: (path) => Buffer.from(path === "config" ? JSON.stringify(config) : lines),
  });
}

async function served(t, entries) {
  const tokens = live(entries);
  const { meter, registry } = createMetrics(
    () => null,
    undefined,
    undefined,
    () => tokenLabelsOf(tokens.now()),
  );
  const { cluster, servers, urlOf } = await virtualDatacenters(t, { tokens, meter });
  const series = async (name) => {
    const { values } = await registry.getSingleMetric(`epoxy_token_${name}_total`).get();
    return Object.fromEntries(values.map(({ labels, value }) => [labels.token, value]));
  };
  const connect = (token, at = 1) =>
    virtualClient(t, { endpoints: [urlOf(at)], token, timeoutMs: 3_000 });
  const send = (method, url, payload, headers = {}, at = 1) =>
    servers[at - 1].app.inject({
      method,
      url,
      payload,
      headers: { authorization: `Bearer ${SHOP}`, ...headers },
    });
  return { cluster, urlOf, tokens, series, connect, send };
}

/** Requests that write a value of this size, by each route that takes one. */
function writesOf(key, value, lease) {
  const joined = { method: "PUT", path: `/v1/kv/${key}-joined`, body: value };
  return [
    ["PUT", `/v1/kv/${key}`, value],
    ["POST", "/v1/proposals", { commands: [{ kind: "set", key, value }] }],
    ["POST", "/v1/joined", { requests: [joined] }],
    ["POST", "/v1/leases", { ttlMs: 60_000, firstWrite: { key, value } }],
    ["POST", `/v1/leases/${lease}/acquire`, { key: `${key}-lock`, value }],
    ["POST", "/v1/locks", { ttlMs: 60_000, key: `${key}-other-lock`, value }],
  ];
}

test("every way to write is counted for its token, and so is each request", async (t) => {
  const { series, send } = await served(t, load(`${SHOP} name=shop\n${BILLING}`).tokens);
  const { id } = (await send("POST", "/v1/leases", { ttlMs: 60_000 })).json();
  const bytesOf = async (request) => {
    const before = (await series("written_bytes")).shop;
    assert.equal((await send(...request)).statusCode, 200, request[1]);
    return (await series("written_bytes")).shop - before;
  };
  for (const request of writesOf("a", text(1_000), id)) {
    const bytes = await bytesOf(request);
    assert.ok(bytes > 1_000 && bytes < 3_000, `${request[1]}: ${bytes}`);
  }
  for (const request of [
    ["POST", `/v1/leases/${id}/renew`],
    ["POST", `/v1/leases/${id}/release`],
    ["DELETE", `/v1/leases/${id}`],
    ["DELETE", "/v1/kv/a"],
    ["DELETE", "/v1/kv?prefix=a"],
  ])
    assert.ok((await bytesOf(request)) > 0, request[1]);
  assert.equal(await bytesOf(["GET", "/v1/kv"]), 0);
  await send("GET", "/v1/kv", undefined, { authorization: "Bearer an-unknown-secret-token" });
  assert.deepEqual(await series("requests"), { shop: 14, "write token": 0 });
});

test("a failed condition counts with the value that it returns, also without tokens", async (t) => {
  const { cluster, series, connect } = await served(t, []);
  await cluster.propose(1, set("large", text(200_000)));
  for (const options of [{}, { ttlMs: 10_000 }])
    await assert.rejects(connect().put("large", "{}", { ifAbsent: true, ...options }), {
      code: "preconditionFailed",
    });
  const { "no token": bytes, ...others } = await series("written_bytes");
  assert.ok(bytes > 400_000 && bytes < 402_000, `${bytes}`);
  assert.deepEqual(others, {});
});

test("a reload ends the series of removed tokens, and keeps the counts of the others", async (t) => {
  const tokensWith = (name) => load(`${SHOP} name=shop\n${BILLING} name=${name}`).tokens;
  const { tokens, series, connect } = await served(t, tokensWith("old"));
  for (const token of [SHOP, BILLING]) await connect(token).put("a", "1");
  const { shop } = await series("written_bytes");
  tokens.set(tokensWith("new"));
  assert.deepEqual(await series("written_bytes"), { shop, new: 0 });
  await connect(SHOP).put("a", "1");
  assert.deepEqual(await series("requests"), { shop: 2, new: 0 });
});

const BURST_BYTES = 8 * 1024 * 1024;
const IF_ABSENT = { "if-none-match": "*" };
const codeOf = (call) =>
  call.then(
    () => "ok",
    ({ code }) => code,
  );
const documented = () =>
  blocksOf("SECURITY.md").find((block) => block.text.includes("writeBytesPerSecond=")).text;

function assertLimited(response, what) {
  // A multiplexed response has one line, with the status in it.
  const { status = response.statusCode, body = response.json(), retryAfter } = response.json();
  assert.deepEqual([status, body.error?.reason], [429, "writeLimit"], what);
  assert.ok(Number(retryAfter ?? response.headers["retry-after"]) >= 1, what);
}

/** The rate is below the settings' minimum, so that an empty bucket stays empty during a test. */
async function limited(t) {
  const [entry] = load(`${SHOP} name=shop`).tokens;
  const server = await served(t, [{ ...entry, writeBytesPerSecond: 0.01 }]);
  await server.cluster.propose(1, set("large", text(1_000_000)));
  const exhaust = async (at = 1) => {
    for (let bytes = 2 ** 20; bytes >= 1; bytes /= 2)
      while ((await server.send("PUT", "/v1/kv/f", text(bytes), {}, at)).statusCode === 200);
  };
  return { ...server, exhaust };
}

test("at its limit, every way to write is refused before anything is proposed", async (t) => {
  const { cluster, series, send, exhaust } = await limited(t);
  const { id } = (await send("POST", "/v1/leases", { ttlMs: 60_000 })).json();
  await exhaust();
  const { shop } = await series("written_bytes");
  assert.ok(shop > BURST_BYTES - 100 && shop <= BURST_BYTES, `${shop}`);
  const { store } = cluster.process(1);
  const before = await store.lastChange();
  const mixed = [
    { kind: "delete", key: "a" },
    { kind: "add", key: "n", delta: 1 },
  ];
  for (const request of [
    ...writesOf("a", text(100), id),
    ["POST", "/v1/leases", { ttlMs: 60_000 }, { "idempotency-key": "a grant" }],
    ["POST", "/v1/proposals", { commands: [{ kind: "txn", checks: [], commands: mixed }] }],
    ["DELETE", "/v1/kv/large", undefined, IF_ABSENT],
  ])
    assertLimited(await send(...request), request[1]);
  assert.equal(await store.lastChange(), before);
});

test("at its limit, a token renews, releases and deletes", async (t) => {
  const { connect, send, exhaust } = await limited(t);
  const client = connect(SHOP);
  const { id } = (await send("POST", "/v1/leases", { ttlMs: 60_000, forKey: true })).json();
  for (const key of ["a", "b", "c/1"]) await client.put(key, "1");
  const { version } = await client.get("large");
  const options = [{}, { ordered: true }, { limit: 2 }];
  const hold = ([first, ...rest]) =>
    client.lock(`lock-${rest.length}`, first, async ({ signal }) => {
      await (rest.length > 0 ? hold(rest) : exhaust().then(() => virtualClock.sleep(30_000)));
      assert.equal(signal.aborted, false);
    });
  await hold(options);
  assert.deepEqual((await send("GET", "/v1/kv?prefix=lock-")).json().entries, []);
  assert.equal((await send("POST", `/v1/leases/${id}/release`)).statusCode, 200);
  await client.delete("a");
  assert.equal(await codeOf(client.delete("b", { ifVersion: 99 })), "preconditionFailed");
  await client.delete("large", { ifVersion: version });
  assert.equal(await client.deletePrefix("c/"), 1);
});

test("at its limit, a token releases a semaphore that has many other holders", async (t) => {
  const { connect, exhaust } = await limited(t);
  const client = connect(SHOP);
  let startMs = 0;
  const hold = (more) =>
    client.lock("pool", { limit: 8, owner: text(200) }, async () => {
      if (more > 0) return hold(more - 1);
      await exhaust();
      startMs = virtualClock.monotonicMs();
    });
  await hold(7);
  const ms = virtualClock.monotonicMs() - startMs;
  assert.ok(ms < 2_500, `eight releases took ${ms} ms`);
});

test("at its limit, a delete may carry no large value but the one that it deletes", async (t) => {
  const { send, exhaust } = await limited(t);
  await exhaust();
  const propose = (command) => send("POST", "/v1/proposals", { commands: [command] });
  const expectOneOf = [text(1_000_000)];
  const remove = { kind: "checkAndSet", key: "large", expectOneOf, newValue: null };
  const check = { kind: "txn", checks: [{ key: "large", expectOneOf }], commands: [] };
  assertLimited(await propose(check), "a check that deletes nothing");
  assert.equal((await propose(remove)).json().results[0].ok, true);
  assertLimited(await propose(remove), "a condition that fails on an absent key");
});

test("a reused idempotency key does not make another large write free", async (t) => {
  const { series, send, exhaust } = await limited(t);
  const headers = { "idempotency-key": "constant" };
  const put = (value) => send("PUT", "/v1/kv/a", value, headers);
  const grant = { ttlMs: 60_000, firstWrite: { key: "b", value: text(100_000) } };
  const first = await put(text(2_000));
  const reused = await send("POST", "/v1/leases", grant, headers);
  assert.equal(reused.json().error.code, "idempotencyKeyReused");
  assert.ok((await series("written_bytes")).shop > 100_000, "the grant is in the log");
  await exhaust();
  assertLimited(await put(text(100_000)));
  assertLimited(await send("POST", "/v1/leases", grant, headers));
  assert.deepEqual((await put(text(2_000))).json(), first.json());
  // A client finds the lease of a cancelled claim by this refusal (LEASES 33).
  const plain = await send("POST", "/v1/leases", { ttlMs: 60_000 }, headers);
  assert.equal(plain.statusCode, reused.statusCode);
});

test("at its limit, a server that lags admits a retry and a conditional delete", async (t) => {
  const { cluster, send, exhaust } = await limited(t);
  await exhaust(3);
  cluster.intercept(({ to, request }) =>
    to === 3 && /commit/i.test(request.kind) ? 300 : "deliver",
  );
  const grant = { ttlMs: 60_000, firstWrite: { key: "b", value: text(2_000) } };
  for (const request of [
    ["PUT", "/v1/kv/a", text(100)],
    ["POST", "/v1/leases", grant],
  ]) {
    const headers = { "idempotency-key": request[1] };
    const first = await send(...request, headers, 1);
    assert.deepEqual((await send(...request, headers, 3)).json(), first.json());
  }
  const { version } = (await send("PUT", "/v1/kv/large", text(2_000))).json();
  const deleted = await send(
    "DELETE",
    "/v1/kv/large",
    undefined,
    { "if-match": `"${version}"` },
    3,
  );
  assert.equal(deleted.statusCode, 200);
});

test("at its limit, a waiter that has its place still gets the lock", async (t) => {
  const { send, exhaust } = await limited(t);
  const grant = async () => (await send("POST", "/v1/leases", { ttlMs: 60_000 })).json().id;
  const acquire = async (lease) =>
    (
      await send("POST", `/v1/leases/${lease}/acquire`, { key: "a", value: "me", waitMs: 100 })
    ).json().ok;
  const [holder, waiter] = [await grant(), await grant()];
  assert.deepEqual([await acquire(holder), await acquire(waiter)], [true, false]);
  await exhaust();
  await send("DELETE", `/v1/leases/${holder}`);
  assert.equal(await acquire(waiter), true);
});

test("at its limit, a token is refused a lease by a single attempt at a held lock", async (t) => {
  const { send, exhaust } = await limited(t);
  const attempt = () =>
    send("POST", "/v1/locks", { ttlMs: 60_000, key: "a", value: "", waitMs: 0 });
  await attempt();
  await exhaust();
  assertLimited(await attempt());
});

for (const limit of [1, 2])
  test(`at its limit, a token retries a lock of ${limit} with a large owner`, async (t) => {
    const { send, exhaust } = await limited(t);
    const body = { ttlMs: 60_000, key: "a", value: text(2_000), limit };
    const lock = async () =>
      (await send("POST", "/v1/locks", body, { "idempotency-key": "a lock" })).json();
    const { id } = await lock();
    await exhaust();
    const again = await lock();
    assert.deepEqual([again.id, again.ok], [id, true]);
  });

test("results are reserved before they exist, and a refusal leaves no debt", async (t) => {
  const { connect, send } = await limited(t);
  const client = connect(SHOP);
  const put = () => codeOf(client.put("large", "{}", { ifAbsent: true }));
  const codes = await Promise.all(Array.from({ length: 40 }, put));
  assert.equal(codes.filter((code) => code === "preconditionFailed").length, 8);
  const gets = Array.from({ length: 100 }, () => ({ kind: "get", key: "new" }));
  const commands = [{ kind: "set", key: "new", value: text(10_000) }, ...gets];
  assertLimited(await send("POST", "/v1/proposals", { commands }));
  await client.put("alive", "1", { ttlMs: 10_000 });
  assert.ok((await client.elect("leader", "a")).isValid());
});

/** A transaction of a few bytes, whose check could return the large value. */
const guardedWrite = (key) => ({
  kind: "txn",
  checks: [{ key: "large", expectVersion: 1 }],
  commands: [{ kind: "set", key, value: "1" }],
});

test("concurrent small writes that check a large value all pass", async (t) => {
  const { cluster, send } = await limited(t);
  cluster.intercept(() => 70);
  const responses = await Promise.all(
    Array.from({ length: 40 }, (_, i) =>
      send("POST", "/v1/proposals", { commands: [guardedWrite(`order/${i}`)] }),
    ),
  );
  assert.deepEqual(
    responses.map(({ statusCode }) => statusCode),
    Array(40).fill(200),
  );
});

test("Retry-After leaves out what the writes in flight have only reserved", async (t) => {
  const { cluster, send } = await limited(t);
  cluster.intercept(() => 700);
  const inFlight = Array.from({ length: 8 }, (_, i) =>
    send("POST", "/v1/proposals", { commands: [guardedWrite(`order/${i}`)] }),
  );
  await virtualClock.sleep(10);
  const hasty = { "epoxy-timeout-ms": "200" };
  const refused = await send("PUT", "/v1/kv/other", text(1_000_000), hasty);
  assertLimited(refused);
  assert.equal(refused.headers["retry-after"], "1");
  await Promise.all(inFlight);
});

test("the largest request fits, and what a write does not use is refunded", async (t) => {
  const { send } = await limited(t);
  const check = {
    kind: "txn",
    checks: [{ key: "large", expectNoneOf: [null] }],
    commands: [{ kind: "set", key: "a", value: "1" }],
  };
  for (let i = 0; i < 10; i++) {
    assert.equal((await send("POST", "/v1/proposals", { commands: [check] })).statusCode, 200);
    const invalid = { ttlMs: 1, firstWrite: { key: "a", value: text(1_000_000) } };
    assert.equal((await send("POST", "/v1/leases", invalid)).statusCode, 400);
  }
  const value = text(defaultLimits.requestBytesMax / 4 - 100);
  const commands = ["a", "b", "c", "d"].map((key) => ({
    kind: "checkAndSet",
    key,
    expectVersion: 99,
    newValue: value,
  }));
  assert.equal((await send("POST", "/v1/proposals", { commands })).statusCode, 200);
});

test("a team that repeats failed conditions stays within the bound of SECURITY.md, and harms nobody", async (t) => {
  const { tokens } = load(`${documented()}\n${BILLING}`);
  const [token, rate] = [tokens[0].token.reveal(), tokens[0].writeBytesPerSecond];
  const { cluster, urlOf, connect } = await served(t, tokens);
  const [owner, other] = [connect(token), connect(BILLING)];
  const timePut = async () => {
    const startMs = virtualClock.monotonicMs();
    await other.put("billing/a", "1");
    return virtualClock.monotonicMs() - startMs;
  };
  await timePut();
  const usualMs = await timePut();
  await owner.put("large", text(200_000));
  const leaders = [await owner.elect("reports", "a"), await other.elect("billing", "b")];

  const seconds = 90;
  const endMs = virtualClock.monotonicMs() + 1_000 * seconds;
  const isRunning = () => virtualClock.monotonicMs() < endMs;
  const codes = new Set();
  const repeat = async (_, i) => {
    const endpoints = [0, 1, 2].map((next) => urlOf(1 + ((i + next) % 3)));
    const client = virtualClient(t, { endpoints, token, timeoutMs: 5_000 });
    while (isRunning()) codes.add(await codeOf(client.put("large", "{}", { ifAbsent: true })));
  };
  const flood = Promise.all(Array.from({ length: 40 }, repeat));
  for (; isRunning(); await virtualClock.sleep(500)) {
    const ms = await timePut();
    assert.ok(ms <= usualMs + 5, `${ms} ms instead of ${usualMs}`);
  }
  await owner.delete("large");
  await flood;

  assert.ok(codes.has("preconditionFailed") && codes.has("overloaded"), [...codes].join());
  assert.ok(leaders.every((leader) => leader.isValid()));
  const { store } = cluster.process(2);
  const ids = await store.recordIds("idempotency", { prefix: "", after: null, limit: 100_000 });
  const stored = (await store.read("idempotency", ids)).reduce(
    (sum, { outcome }) => sum + outcomeBytes(outcome),
    0,
  );
  const bound = 3 * (BURST_BYTES + rate * seconds);
  assert.ok(stored <= bound && stored > 0.95 * bound, `${stored} of ${bound} bytes`);
});

test("the limit applies to all entries of a token, and a wrong one is refused", (t) => {
  const entries = [
    { scope: "write", prefix: "a/", token: SHOP },
    { scope: "write", prefix: "b/", token: SHOP, writeBytesPerSecond: 5_000 },
    { scope: "write", token: BILLING },
  ];
  const { tokens, warnings } = load(`${documented()}\nwriteBytesPerSecond=10000`, {
    tokens: entries,
  });
  assert.deepEqual(
    tokens.map((each) => each.writeBytesPerSecond),
    [10_000, 5_000, 5_000, undefined],
  );
  assert.match(warnings.join(), /grants nothing/);
  const { folder } = configFolder(t, {}, { file: documented() });
  assert.equal(tokenOf({ tokenFile: `${folder}/file` }), "a-secret-of-the-reports");
  for (const rate of ["", "999", "1e4", "10kB", "1000000001"])
    assert.throws(() => load(`${SHOP} writeBytesPerSecond=${rate}`), /from 1000 to 1000000000/);
});
