/** Tokens that expire, of the callers and of the gateway itself: CONSUL 14. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { assertFields, recordAudit, recordRoutes } from "../support/audit.ts";
import { identityDeps } from "../support/expiry.ts";
import { IDENTITY, TEAM } from "../support/issuer.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { consulCluster, sleep, virtualGateway } from "./virtual-gateways.ts";

const SHORT_MS = 15_000;
const LONG_MS = 3_600_000;

async function setUp(t) {
  const { deps, sign } = await identityDeps([{ ...TEAM, prefix: "app/" }, { subject: "gateway" }]);
  const tokens = {
    old: await sign(SHORT_MS),
    next: await sign(LONG_MS, { groups: "x".repeat(8_800) }),
    expired: await sign(-1_000),
    keyless: await sign(LONG_MS, { sub: "keyless" }),
    ownOld: await sign(SHORT_MS, { sub: "gateway" }),
    ownNext: await sign(LONG_MS, { sub: "gateway" }),
  };
  const own = { token: tokens.ownOld };
  const cluster = await consulCluster(t, deps, () => own.token);
  const routes = recordRoutes(t);
  const audit = recordAudit();
  const gateway = await cluster.gatewayAt([1, 2], {
    anonymous: "nobody",
    auditLog: audit.auditLog,
  });
  own.token = tokens.ownNext;
  const callers = Object.fromEntries(
    Object.entries(tokens).map(([name, token]) => [
      name,
      gateway.withHeaders({ "x-consul-token": token }),
    ]),
  );
  return { ...cluster, ...callers, deps, tokens, routes, audit, gateway };
}

test("every route of the gateway refuses an expired JWT, and the audit log names only subjects", async (t) => {
  const { routes, gateway, tokens, next, audit, native } = await setUp(t);
  const guarded = routes.filter(({ method, scope }) => scope !== undefined || method === "PUT");
  assert.ok(guarded.length > 10);
  const token = tokens.expired;
  for (const { method, url, name } of guarded)
    for (const [headers, query] of [
      [{ "x-consul-token": token }, ""],
      [{ authorization: `Bearer ${token}` }, ""],
      [{}, `?token=${token}`],
    ]) {
      const path = `${url.replace("/kv/", "/kv/app/")}${query}`;
      assert.equal((await gateway.withHeaders(headers).send(method, path)).status, 403, name);
      const line = audit.one();
      assertFields(line, { operation: name, outcome: "denied", tokenName: null });
      assert.doesNotMatch(JSON.stringify(line), /eyJ|subject/);
    }
  assert.equal(await native.count({ read: "linearizable" }), 0);
  for (const [key, outcome] of Object.entries({ "app/k": "ok", other: "denied" })) {
    await gateway.send("PUT", `/v1/kv/${key}?token=${tokens.next}`);
    const line = audit.one();
    assertFields(line, { outcome, subject: IDENTITY.subject });
    assert.doesNotMatch(JSON.stringify(line), /eyJ/);
  }
  assert.equal((await next.get("app/k")).status, 200);
});

test("CONSUL 14: the cache does not outlast a JWT", async (t) => {
  const { old, deps, tokens } = await setUp(t);
  const { jwt } = deps.checkJwt(tokens.old);
  let served = 0;
  for (; jwt.isValid(); await sleep(100)) served += Number((await old.get("app/k")).status === 404);
  assert.ok(served > 10);
  assert.equal((await old.get("app/k")).status, 403);
});

test("CONSUL 14: a query that outlives its JWT gets no data, and its retry misses nothing", async (t) => {
  const { old, next, native } = await setUp(t);
  const query = `app/k?raw&index=${(await old.get("app/k")).index}`;
  const blocked = old.get(query);
  await sleep(SHORT_MS + 1_000);
  await native.put("app/k", "secret");
  const { status, text } = await blocked;
  assert.equal(status, 500);
  assert.match(text, /^The token expired .*: retry the request$/);
  assert.equal((await old.get(query)).status, 403);
  assert.equal((await next.get(query)).text, "secret");
});

test("a lock and a blocked query outlast the tokens of their caller and of the gateway", async (t) => {
  const { old, next, native, gateway } = await setUp(t);
  const session = await old.session();
  assert.equal(await old.put(`app/lock?acquire=${session}`), true);
  const blocked = next.get(`app/k?raw&index=${(await next.get("app/k")).index}`);
  await sleep(1_000);
  const before = gateway.sent.length;
  for (let ms = 0; ms < SHORT_MS + 10_000; ms += 5_000) {
    assert.equal((await next.send("PUT", `/v1/session/renew/${session}`)).status, 200);
    await sleep(5_000);
  }
  // A gap in the gateway's watch would make every blocked query read its key again.
  assert.deepEqual(
    gateway.sent.slice(before).filter((text) => text.includes('"app/k"')),
    [],
  );
  await native.put("app/k", "1");
  assert.equal((await blocked).text, "1");
  assert.equal((await next.pair("app/lock")).Session, session);
  assert.equal(await next.put(`app/lock?release=${session}`), true);
});

test("CONSUL 14: a JWT whose keys the servers lack gets 500, and moves no other request", async (t) => {
  const { keyless, next, gateway, urlOf } = await setUp(t);
  const refused = keyless.get("app/k");
  for (let i = 0; i < 20; i++, await sleep(200)) await next.put("app/k");
  assert.equal((await refused).status, 500);
  assert.match((await refused).text, /keys of its entry have not been fetched/);
  const writes = gateway.sent.filter((text) => text.includes('"commands"'));
  assert.ok(writes.length >= 20);
  assert.deepEqual(
    writes.filter((text) => !text.startsWith(urlOf(1))),
    [],
  );
});

test("the gateway asks another server about a JWT that the first cannot verify", async (t) => {
  const { cluster, deps, tokens, urlOf } = await setUp(t);
  const checkJwt = (token) => deps.checkJwt(token === tokens.next ? tokens.keyless : token);
  const { replica, store } = cluster.process(1);
  const { limits, formats } = cluster;
  const first = await virtualServer(t, { ...deps, checkJwt, replica, store, limits, formats });
  const gateway = await virtualGateway(t, {
    endpoints: [first.url, urlOf(2)],
    token: tokens.ownNext,
  });
  assert.equal(await gateway.withHeaders({ "x-consul-token": tokens.next }).put("app/k"), true);
});
