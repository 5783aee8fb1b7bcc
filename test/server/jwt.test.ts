/** Identities: their settings, their keys and the verification of their JWTs. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { globalAgent } from "node:https";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { decodeJwt, decodeProtectedHeader, SignJWT, UnsecuredJWT } from "jose";
import { localServerOf } from "../../cli/config-option.ts";
import { sleepBy } from "../../proposals/timers.ts";
import { followIssuerKeys } from "../../server/access/issuer-keys.ts";
import { JWKS_BYTES_MAX } from "../../server/access/jwks.ts";
import { CACHED_MAX, createJwtCheck, PENDING_MAX } from "../../server/access/jwt.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { buildWorkerApp } from "../../server/worker-app.ts";
import { runCli } from "../cli/api-stub.ts";
import { assertFields, recordAudit, recordRoutes } from "../support/audit.ts";
import { configFolder } from "../support/certificates.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import {
  IDENTITY,
  rotatingIssuer,
  SUBJECT_PREFIXES,
  serveJwks,
  TEAM,
  testIssuer,
} from "../support/issuer.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { fakeApp, fakeChanges, fakeDeps } from "./fake-replica.ts";

const [issuer, other] = [testIssuer(), testIssuer()];
const ENTRY = { scope: "write", ...IDENTITY, jwksFile: "keys.json" };
const jwksOf = (...issuers) => JSON.stringify({ keys: issuers.flatMap(({ jwks }) => jwks.keys) });
const FILES = { "keys.json": jwksOf(issuer), "other.json": jwksOf(other) };
const UPGRADE = { connection: "upgrade", upgrade: "websocket" };
const bearer = (token) => ({ authorization: `Bearer ${token}` });

/** It moves only in `advance`, so it can be used with real sockets. */
function manualClock() {
  let nowMs = Math.floor(Date.now() / 1_000) * 1_000;
  const timers = new Set();
  const after = (ms, run) => {
    const timer = { ms, dueMs: nowMs + ms, run };
    timers.add(timer);
    return () => timers.delete(timer);
  };
  const advance = (ms) => {
    nowMs += ms;
    for (const timer of [...timers]) if (timer.dueMs <= nowMs && timers.delete(timer)) timer.run();
  };
  return { wallMs: () => nowMs, after, sleep: sleepBy(after), advance, timers };
}

/** A server that follows real files. */
function serve(t, tokens = [ENTRY], change = {}) {
  useSteadyTimeouts(t);
  const folder = configFolder(t, { tokens }, FILES);
  const logged = [];
  const record = (fields, message) => void logged.push({ ...fields, message });
  const log = { debug: record, info: record, warn: record, error: record };
  const stop = new AbortController();
  t.after(() => stop.abort());
  const { signal } = stop;
  const again = () => loadSettings({ flags: { config: folder.config }, environment: {} });
  const settings = followSettings({ settings: again(), again, log, pollMs: 3_600_000, signal });
  const clock = manualClock();
  const keys = followIssuerKeys({ ...settings, clock, log, signal });
  const checkJwt = createJwtCheck({ ...settings, keys, clock, log });
  const deps = {
    tokens: settings.tokens,
    checkJwt,
    keyAdvisories: keys.advisories,
    clock: { ...steadyClock, wallMs: clock.wallMs },
    ...change,
  };
  const { app, replica } = fakeApp(deps);
  t.after(() => app.close());
  const session = (token) => app.inject({ url: "/console/session", headers: bearer(token) });
  return {
    ...{ app, replica, deps, clock, keys, logged, checkJwt, session },
    status: async (token) => (await session(token)).statusCode,
    inSeconds: (seconds) => clock.wallMs() / 1_000 + seconds,
    reload(files) {
      folder.write(files);
      process.emit("SIGHUP");
      return settings.settingsProblems();
    },
  };
}

/** Holds every check of a signature until `release` is called. */
function holdVerifications(t) {
  const verify = crypto.subtle.verify.bind(crypto.subtle);
  let release = () => {};
  const released = new Promise((resolve) => {
    release = resolve;
  });
  const { mock } = t.mock.method(crypto.subtle, "verify", (...given) =>
    released.then(() => verify(...given)),
  );
  const begun = (count = 1) => until("a verification begins", () => mock.callCount() >= count);
  return { release, begun, count: () => mock.callCount() };
}

test("each kind of bad token is refused, and the log says why without the token", async (t) => {
  const rsa = testIssuer("RS256");
  const server = serve(t, [ENTRY, { ...ENTRY, subject: "staging", jwksFile: "other.json" }]);
  await server.reload({ "keys.json": jwksOf(issuer, rsa) });
  const { inSeconds } = server;
  const claims = decodeJwt(await issuer.sign());
  const [{ kid }] = issuer.jwks.keys;
  const withSecret = (secret) =>
    new SignJWT(claims).setProtectedHeader({ alg: "HS256", kid }).sign(Buffer.from(secret));
  const ownKeys = await serveJwks(t, other.jwks);
  const named = { jwk: other.jwks.keys[0], jku: ownKeys.url, x5u: ownKeys.url, kid: undefined };
  for (const [reason, made] of [
    [/has expired/, issuer.sign({ exp: inSeconds(-60) })],
    [/not valid yet/, issuer.sign({ nbf: inSeconds(1_000) })],
    [/no expiry/, issuer.sign({ exp: undefined })],
    [/no expiry/, issuer.sign({ exp: "never" })],
    [/asymmetric/, new UnsecuredJWT(claims).encode()],
    [/asymmetric/, withSecret(issuer.publicKey.export({ type: "spki", format: "pem" }))],
    [/its key id/, other.sign()],
    [/signature is wrong/, other.sign({}, { kid })],
    [/signature is wrong/, other.sign({}, named)],
    [/its issuer$/, issuer.sign({ iss: `${IDENTITY.issuer}/` })],
    [/its audience/, issuer.sign({ aud: "epoxy2" })],
    [/its audience/, issuer.sign({ aud: undefined })],
    [/its subject$/, issuer.sign({ sub: `${IDENTITY.subject}s` })],
    [/its subject$/, issuer.sign({ sub: [IDENTITY.subject] })],
    [/its subject$/, issuer.sign({ sub: "\n\u202e".repeat(500) })],
    [/malformed/, issuer.sign({ nbf: "soon" })],
    [/12288 characters/, issuer.sign({ more: "x".repeat(9_100) })],
    [/nor a JWT/, "a-mistyped-static-token"],
  ]) {
    const token = await made;
    assert.equal(await server.status(token), 401, String(reason));
    const line = JSON.stringify(server.logged.at(-1));
    assert.match(server.logged.at(-1).reason, reason);
    assert.match(line, /^[ -~]{1,500}$/);
    assert.ok(
      token.split(".").every((part) => part === "" || !line.includes(part)),
      line,
    );
    // Ends the window in which refusals are aggregated, without moving the time.
    for (const timer of server.clock.timers) timer.dueMs = 0;
    server.clock.advance(0);
  }
  assert.equal(ownKeys.fetches, 0);
  for (const good of [
    issuer.sign({ exp: inSeconds(-59), nbf: inSeconds(-100) }),
    issuer.sign({ nbf: inSeconds(60), aud: ["vault", "epoxy"] }),
    issuer.sign({}, { kid: undefined }),
    issuer.sign({ groups: "x".repeat(8_800) }),
    rsa.sign(),
  ])
    assert.equal(await server.status(await good), 200);
});

test("every route, the multiplexed stream and the worker refuse a bad token", async (t) => {
  const routes = recordRoutes(t);
  const { app, deps, replica } = serve(t, [{ ...ENTRY, scope: "admin" }]);
  await app.ready();
  const ofServer = routes.splice(0);
  const worker = buildWorkerApp(fakeDeps(deps));
  await worker.ready();
  const forged = bearer(await other.sign({}, { kid: issuer.jwks.keys[0].kid }));
  assert.ok(ofServer.filter(({ scope }) => scope !== undefined).length > 40);
  for (const [target, list] of [
    [app, ofServer],
    [worker, routes],
  ])
    for (const { method, url, name } of list.filter(({ scope }) => scope !== undefined))
      for (const headers of [forged, {}])
        assert.equal((await target.inject({ method, url, headers })).statusCode, 401, name);

  const good = bearer(await issuer.sign());
  assert.equal((await worker.inject({ url: "/metrics", headers: good })).statusCode, 200);
  const payload = { requests: [{ method: "PUT", path: "/v1/kv/a", body: "1", headers: good }] };
  const multiplex = (headers) =>
    app.inject({ method: "POST", url: "/v1/joined", headers, payload });
  assert.equal((await multiplex(forged)).statusCode, 401);
  assert.deepEqual(replica.proposed, []);
  assert.equal((await multiplex(good)).json().status, 200);
});

test("an entry grants what only its own keys and claims verify", async (t) => {
  const { auditLog, one } = recordAudit();
  const { app, session, replica, inSeconds } = serve(
    t,
    [
      { ...ENTRY, prefix: "production/", name: "cart", idempotencyNamespace: "cart" },
      { ...ENTRY, scope: "read", prefix: "shared/" },
      { ...ENTRY, prefix: "staging/", jwksFile: "other.json", name: "staging" },
      { ...ENTRY, scope: "admin", audience: "epoxy-admin" },
    ],
    { auditLog },
  );
  const prefixesOf = async (token) =>
    (await session(token)).json().permissions.map(({ prefix }) => prefix);
  assert.deepEqual(await prefixesOf(await issuer.sign()), ["production/", "shared/"]);
  assert.deepEqual(await prefixesOf(await other.sign()), ["staging/"]);
  const { subject } = IDENTITY;
  assertFields((await session(await issuer.sign({ exp: inSeconds(10) }))).json(), {
    tokenName: "cart",
    subject,
    expiresInMs: 70_000,
  });

  const put = async (signer) => {
    const headers = { ...bearer(await signer.sign()), "idempotency-key": "once" };
    await app.inject({ method: "PUT", url: "/v1/kv/production/a", headers, payload: "1" });
    return one();
  };
  assertFields(await put(other), { outcome: "denied", status: 403, tokenName: "staging", subject });
  assertFields(await put(issuer), { outcome: "ok", tokenName: "cart", subject });
  await put(issuer);
  const [first, retry] = replica.proposed.map(({ idempotencyKey }) => idempotencyKey);
  assert.match(first, /^.[\w-]{43}$/);
  assert.equal(retry, first, "a rotated token has the same namespace");
});

test("a subjectPrefix admits a team's services, and the audit log names each", async (t) => {
  const { auditLog, one } = recordAudit();
  const { app, status, session } = serve(t, [{ ...ENTRY, ...TEAM, name: "shop" }], { auditLog });
  for (const subject of [IDENTITY.subject, `${TEAM.subjectPrefix}new`]) {
    const token = await issuer.sign({ sub: subject });
    assertFields((await session(token)).json(), { tokenName: "shop", subject });
    await app.inject({ method: "PUT", url: "/v1/kv/a", headers: bearer(token), payload: "1" });
    assertFields(one(), { outcome: "ok", tokenName: "shop", subject });
  }
  for (const made of [
    issuer.sign({ sub: "system:serviceaccount:shop-test:cart" }),
    issuer.sign({ sub: `other:${IDENTITY.subject}` }),
    issuer.sign({ sub: [IDENTITY.subject] }),
    issuer.sign({ sub: undefined }),
    issuer.sign({ aud: "vault" }),
    other.sign(),
  ])
    assert.equal(await status(await made), 401, JSON.stringify(decodeJwt(await made)));
});

test("an exact entry wins, and otherwise only the longest subjectPrefix", async (t) => {
  const entry = (prefix, fields) => ({ ...ENTRY, subject: undefined, prefix, ...fields });
  const { session, status } = serve(t, [
    entry("acme", { subjectPrefix: "repo:acme/", idempotencyNamespace: "acme" }),
    entry("app", { subjectPrefix: "repo:acme/app:", idempotencyNamespace: "app" }),
    entry("shared", { subjectPrefix: "repo:acme/app:", scope: "read" }),
    entry("main", { subject: "repo:acme/app:main" }),
    entry("", { subject: "repo:acme/app:tag", audience: "epoxy-admin", scope: "admin" }),
    entry("keyless", { subject: "repo:acme/app:other", jwksFile: "other.json" }),
  ]);
  for (const [sub, expected] of [
    ["repo:acme/blog:main", ["acme"]],
    ["repo:acme/app:tag", ["app", "shared"]],
    ["repo:acme/app:main", ["main"]],
  ]) {
    const { permissions } = (await session(await issuer.sign({ sub }))).json();
    assert.deepEqual(
      permissions?.map(({ prefix }) => prefix),
      expected,
    );
  }
  assert.equal(await status(await issuer.sign({ sub: "repo:acme/app:other" })), 401);
});

test("a token whose entries have different namespaces is refused", async (t) => {
  const { status, reload, logged } = serve(t, [
    { ...ENTRY, idempotencyNamespace: "cart" },
    { ...ENTRY, jwksFile: "other.json" },
  ]);
  const token = await issuer.sign();
  assert.equal(await status(token), 200);
  await reload({ "other.json": jwksOf(issuer) });
  assert.equal(await status(token), 401);
  assert.match(logged.at(-1).reason, /idempotencyNamespace/);
});

test("a JWT is verified once until it expires, and a static one never", async (t) => {
  const { release, count } = holdVerifications(t);
  release();
  const fixed = await issuer.sign({ exp: 1 });
  const { status, clock, inSeconds } = serve(t, [ENTRY, { scope: "read", token: fixed }]);
  assert.deepEqual([await status(fixed), count()], [200, 0]);
  const token = await issuer.sign({ exp: inSeconds(600) });
  assert.deepEqual(await Promise.all([status(token), status(token)]), [200, 200]);
  clock.advance(659_999);
  assert.deepEqual([await status(`"${token}"`), count()], [200, 1]);
  clock.advance(1);
  assert.equal(await status(token), 401);
});

test("the cache forgets its oldest token", async (t) => {
  // Signing and verifying so many tokens would take seconds.
  t.mock.method(crypto.subtle, "verify", async () => true);
  const { checkJwt } = serve(t);
  const [signed] = /.*\./.exec(await issuer.sign());
  const tokenAt = (at) => signed + String(at).padStart(8, "0");
  for (let at = 0; at <= CACHED_MAX; at++) await checkJwt(tokenAt(at));
  assert.deepEqual(
    [1, 0].map((at) => checkJwt(tokenAt(at)) instanceof Promise),
    [false, true],
  );
});

test("a flood of forged tokens is bounded, and locks out no known one", async (t) => {
  const { status, checkJwt, logged, clock } = serve(t);
  const [known, fresh] = [await issuer.sign(), await issuer.sign()];
  await status(known);
  const { release, begun, count } = holdVerifications(t);
  const [signed] = /.*\./.exec(known);
  const flood = Promise.allSettled(
    Array.from({ length: PENDING_MAX }, (_, at) => checkJwt(signed + String(at).padStart(8, "0"))),
  );
  await begun(2);
  assert.deepEqual([await status(known), await status(fresh), count()], [200, 429, 2]);
  release();
  assert.ok((await flood).every(({ reason }) => reason.code === "unauthenticated"));
  assert.deepEqual([await status(fresh), logged.length], [200, 10]);
  clock.advance(60_000);
  const leftOut = PENDING_MAX - 9;
  assertFields(logged[10], { leftOut, reasons: { "its signature is wrong": leftOut } });
});

for (const [what, files] of [
  ["entry", { "epoxy.json": JSON.stringify({ tokens: [{ ...ENTRY, subject: "another" }] }) }],
  ["key", { "keys.json": jwksOf(other) }],
])
  test(`a token whose ${what} is removed during its verification is refused`, async (t) => {
    const { status, reload } = serve(t);
    const { release, begun } = holdVerifications(t);
    const token = await issuer.sign();
    const waiting = status(token);
    await begun();
    assert.deepEqual(await reload(files), []);
    release();
    assert.deepEqual([await waiting, await status(token)], [401, 401]);
  });

async function serveWatches(t, tokens) {
  const store = fakeChanges();
  const seen = { counts: [], byToken: {} };
  const onWatchers = (count, byToken) => {
    seen.counts.push(count);
    seen.byToken = Object.fromEntries(byToken);
  };
  const server = serve(t, tokens, { store, onWatchers });
  const url = await server.app.listen({ host: "127.0.0.1", port: 0 });
  const watch = (token) =>
    fetch(`${url}/v1/watch`, { headers: { ...bearer(token), connection: "close" } });
  /** Returns after each watcher has polled the store again. */
  const polled = async () => {
    const { mock } = t.mock.method(store, "changes");
    const record = { value: Buffer.from("v"), version: 1 };
    store.push({ instance: 2 ** 32 + 1, writes: [{ kind: "value", id: "k", record }] });
    await until("the watchers poll", () => mock.callCount() > 2);
    mock.restore();
  };
  return { ...server, seen, watch, polled, port: Number(new URL(url).port) };
}

test("a watch ends when its token expires, and the cap counts across rotations", async (t) => {
  const { watch, polled, seen, clock, inSeconds } = await serveWatches(t, [
    { ...ENTRY, watchers: 2 },
  ]);
  const short = await watch(await issuer.sign({ exp: inSeconds(600) }));
  await watch(await issuer.sign({ exp: inSeconds(30 * 86_400) }));
  assert.equal((await watch(await issuer.sign())).status, 429);
  assert.deepEqual(seen.byToken, { [IDENTITY.subject]: 2 });
  clock.advance(659_999);
  await polled();
  assert.deepEqual(seen.counts, [1, 2]);
  clock.advance(1);
  await until("the watch ends", () => seen.counts.length > 2);
  assert.doesNotMatch(await short.text(), /event: (cut|gap)/);
  await polled();
  assert.deepEqual(seen.counts, [1, 2, 1]);
});

test("the services of a subjectPrefix share its cap and its metrics", async (t) => {
  const { watch, seen } = await serveWatches(t, [{ ...ENTRY, ...TEAM, watchers: 2 }]);
  const statuses = [];
  for (const name of ["a", "b", "c"])
    statuses.push((await watch(await issuer.sign({ sub: TEAM.subjectPrefix + name }))).status);
  assert.deepEqual([statuses, seen.byToken], [[200, 200, 429], { [TEAM.subjectPrefix]: 2 }]);
});

test("a rotation of keys ends only the watches of a removed key", async (t) => {
  const { watch, polled, seen, status, reload } = await serveWatches(t, [ENTRY]);
  const [before, after] = [await issuer.sign(), await other.sign()];
  const old = await watch(before);
  assert.equal(await status(after), 401);
  assert.deepEqual(await reload({ "keys.json": jwksOf(other, issuer) }), []);
  await watch(after);
  assert.match((await reload({ "keys.json": "" })).join(), /keys.json: it is not a JSON Web Key/);
  await polled();
  assert.deepEqual([await status(before), seen.counts], [200, [1, 2]]);

  await reload({ "keys.json": jwksOf(other) });
  assert.deepEqual([await status(before), await status(after)], [401, 200]);
  await old.text();
  await polled();
  assert.deepEqual(seen.counts, [1, 2, 1]);
});

test("a connection that closes during the verification leaves nothing behind", async (t) => {
  const { app, port, seen, status, replica } = await serveWatches(t, [ENTRY]);
  const { release, begun } = holdVerifications(t);
  const token = await issuer.sign();
  const head = (line) => `${line} HTTP/1.1\r\nhost: a\r\nauthorization: Bearer ${token}\r\n`;
  const accepted = once(app.server, "connection");
  const aborted = connect(port, "127.0.0.1");
  aborted.write(`${head("GET /v1/watch")}\r\n`);
  const [socket] = await accepted;
  await begun();
  aborted.destroy();
  await once(socket, "close");

  const malformed = connect(port, "127.0.0.1");
  malformed.write(`${head("PUT /v1/kv/a")}transfer-encoding: chunked\r\n\r\n1\r\na\r\nzz\r\n`);
  const response = (await malformed.toArray()).join("");
  assert.deepEqual(response.match(/HTTP\/1.1 \d+/g), ["HTTP/1.1 400"]);
  release();
  assert.equal(await status(token), 200);
  assert.deepEqual([seen.counts, replica.proposed], [[], []]);
});

test("a shutdown does not wait for a watch whose token was being verified", async (t) => {
  const { app, watch } = await serveWatches(t, [ENTRY]);
  const { release, begun } = holdVerifications(t);
  const waiting = watch(await issuer.sign());
  await begun();
  const closed = app.close();
  await until("the server stops listening", () => !app.server.listening);
  release();
  assert.equal(await (await waiting).text(), "");
  await closed;
});

test("the last good keys outlast an outage", async (t) => {
  const served = await serveJwks(t, issuer.jwks);
  const working = served.respond;
  const { app, status, session, clock, logged, keys, reload } = serve(t, [
    { ...ENTRY, jwksFile: undefined, jwksUrl: served.url },
  ]);
  const settled = (error) => until(`${error}`, () => error.test(JSON.stringify(logged.at(-1))));
  const fetchAgain = (respond, error) => {
    served.respond = respond;
    clock.advance(60_000);
    return settled(error);
  };
  const advisories = async () => {
    const ready = await app.inject({ url: "/readyz" });
    assert.equal(ready.statusCode, 200);
    return JSON.stringify(ready.json().advisories);
  };
  await settled(/certificate/);
  const refused = await session(await issuer.sign());
  assert.deepEqual([refused.statusCode, refused.json().error.code], [503, "notReady"]);
  assert.equal(await status(await issuer.sign({ sub: "another" })), 401);
  assert.match(await advisories(), /jwksUnavailable.*get 503/);

  // NODE_EXTRA_CA_CERTS is read only when a process starts.
  globalAgent.options.ca = served.ca;
  t.after(() => delete globalAgent.options.ca);
  await fetchAgain(working, /were fetched/);
  assert.equal(await advisories(), undefined);
  const elsewhere = await serveJwks(t, other.jwks);
  for (const [respond, error] of [
    [(_, response) => response.writeHead(500).end(), /status is 500/],
    [(_, response) => response.writeHead(302, { location: elsewhere.url }).end(), /status is 302/],
    [(_, response) => response.writeHead(101, UPGRADE).end(), /closed without a response/],
    [(_, response) => response.end("<html>"), /not a JSON Web Key Set/],
    [(_, response) => response.end('{"keys":[]}'), /no public key/],
    [(_, response) => response.write(" ".repeat(JWKS_BYTES_MAX + 1)), /more than 262144 bytes/],
    [() => clock.advance(10_000), /no response within 10 s/],
    [(_, response) => response.write("{", () => response.destroy()), /aborted|hang up|ECONNRESET/],
  ]) {
    await fetchAgain(respond, error);
    assert.match(await advisories(), /last keys stay/);
    assert.equal(await status(await issuer.sign()), 200);
    assert.equal(await status(await other.sign()), 401);
  }
  assert.deepEqual([served.fetches, elsewhere.fetches], [9, 0]);

  await fetchAgain((_, response) => response.end(jwksOf(other)), /were fetched/);
  assert.deepEqual(
    [await status(await issuer.sign()), await status(await other.sign())],
    [401, 200],
  );
  await reload({ "epoxy.json": JSON.stringify({ tokens: [ENTRY] }) });
  clock.advance(60_000);
  assert.deepEqual([await status(await issuer.sign()), served.fetches], [200, 10]);
  assert.deepEqual([...keys.now().keys()], ["keys.json"]);
});

/** A server whose only identity has the `jwksUrl` of a rotating issuer. */
async function serveRotating(t, isIssuerDown = false) {
  const rotating = await rotatingIssuer(t);
  const { served } = rotating;
  const working = served.respond;
  const setDown = (isDown) => {
    served.respond = isDown ? (_, response) => response.writeHead(500).end() : working;
  };
  setDown(isIssuerDown);
  globalAgent.options.ca = served.ca;
  t.after(() => delete globalAgent.options.ca);
  const server = serve(t, [rotating.entry()]);
  const { clock } = server;
  const isFetching = () => [...clock.timers].some(({ ms }) => ms === 10_000);
  /**
   * Advances the clock second by second. A fetch, known by its timeout, ends in the same second.
   */
  const pass = async (seconds) => {
    for (let second = 0; second <= seconds; second++) {
      clock.advance(second === 0 ? 0 : 1_000);
      await setImmediate();
      await until("the fetch ends", () => !isFetching());
    }
  };
  await pass(0);
  const sign = () => rotating.sign({ iat: server.inSeconds(0) });
  return { ...server, ...rotating, sign, pass, setDown };
}

test("a token of a new key gets 503, and wakes the fetch that admits it", async (t) => {
  const { status, session, sign, rotate, pass, served } = await serveRotating(t);
  const old = await sign();
  await pass(20);
  rotate();
  const token = await sign();
  const refused = await session(token);
  assert.deepEqual([refused.statusCode, refused.headers["retry-after"]], [503, "1"]);
  assert.equal(refused.json().error.reason, "issuerKeys");
  assert.match(refused.json().error.message, /not been fetched since it was issued/);
  await pass(0);
  assert.deepEqual([await status(token), await status(old), served.fetches], [200, 200, 2]);
  await pass(59);
  assert.equal(served.fetches, 2);
});

test("a token of a new key needs no key id, and may be from a clock that lags", async (t) => {
  const { status, inSeconds, served, pass } = await serveRotating(t);
  await pass(5);
  served.respond = (_, response) => response.end(jwksOf(other));
  const token = await other.sign({ iat: inSeconds(-60) }, { kid: undefined });
  assert.equal(await status(token), 503);
  await pass(0);
  assert.equal(await status(token), 200);
});

test("made-up key ids cause one fetch in five seconds", async (t) => {
  const { status, inSeconds, served, pass } = await serveRotating(t);
  for (let second = 0; second < 30; second++, await pass(1)) {
    assert.equal(served.fetches, 1 + Math.floor(second / 5));
    for (const kid of ["a", "b", "c"]) {
      const token = await other.sign({ iat: inSeconds(0) }, { kid: kid + second });
      assert.equal(await status(token), 503);
    }
  }
});

test("a token that no fetch can help gets 401, and wakes none", async (t) => {
  const { status, inSeconds, served, pass, sign } = await serveRotating(t);
  const { kid } = decodeProtectedHeader(await sign());
  const iat = inSeconds(0);
  await pass(10);
  for (const made of [
    other.sign({ iat: iat - 60 }),
    other.sign({ iat: inSeconds(61) }),
    other.sign({ iat: `${iat}` }),
    other.sign({ iat: undefined }),
    other.sign({ iat }, { kid }),
    other.sign({ iat, sub: "another" }),
  ])
    assert.equal(await status(await made), 401, JSON.stringify(decodeJwt(await made)));
  await pass(10);
  assert.equal(served.fetches, 1);
});

test("a fresh token of a removed key gets 503 for a minute, then 401, and never access", async (t) => {
  const { status, sign, rotate, retire, pass } = await serveRotating(t);
  await pass(5);
  const removed = await sign();
  assert.equal(await status(removed), 200);
  rotate();
  retire();
  assert.equal(await status(await sign()), 503);
  await pass(0);
  const statuses = [];
  for (; statuses.length < 70; await pass(1)) statuses.push(await status(removed));
  assert.deepEqual(statuses, [...Array(60).fill(503), ...Array(10).fill(401)]);
});

test("a server with stale keys responds with 503 until it reaches the issuer", async (t) => {
  const { status, sign, rotate, pass, setDown } = await serveRotating(t);
  const old = await sign();
  setDown(true);
  rotate();
  const token = await sign();
  await pass(130);
  assert.deepEqual([await status(token), await status(old)], [503, 200]);
  await pass(0);
  setDown(false);
  assert.equal(await status(token), 503);
  await pass(5);
  assert.equal(await status(token), 200);
});

test("a failed fetch at startup is repeated after five seconds, for any token", async (t) => {
  const { status, pass, served } = await serveRotating(t, true);
  const token = await issuer.sign({ iat: undefined });
  assert.equal(await status(token), 503);
  served.respond = (_, response) => response.end(jwksOf(issuer));
  await pass(5);
  assert.deepEqual([await status(token), served.fetches], [200, 2]);
});

test("a wrong entry or key file is refused", (t) => {
  const { config, configure, write } = configFolder(t, {}, FILES);
  const load = (...tokens) => {
    configure({ tokens });
    return loadSettings({ flags: { config }, environment: {} });
  };
  const url = (jwksUrl) => ({ jwksFile: undefined, jwksUrl });
  for (const [change, message] of [
    [{ audience: undefined, subject: undefined }, /tokens.0 must also have audience and subject/],
    [{ subject: "" }, /tokens.0.subject/],
    [{ subject: "system:serviceaccount:shop:*" }, /exact subject/],
    [{ subjectPrefix: TEAM.subjectPrefix }, /both subject and subjectPrefix/],
    [{ ...TEAM, scope: "admin" }, /admin, which needs an exact subject/],
    [{ ...TEAM, subjectPrefix: "system:serviceaccount:shop" }, /ends in ':' or '\/'/],
    [{ ...TEAM, subjectPrefix: "repo:acme/*:" }, /without a wildcard/],
    ...SUBJECT_PREFIXES.ofPlatforms.map((subjectPrefix) => [
      { ...TEAM, subjectPrefix },
      /tokens.0 has a subjectPrefix that admits a whole platform/,
    ]),
    [{ issuer: "https://issuer.test " }, /exact issuer/],
    [{ jwksFile: undefined }, /either jwksFile or jwksUrl/],
    [{ jwksUrl: "https://issuer.test" }, /either jwksFile or jwksUrl/],
    [{ token: "a-static-token-too" }, /both token and issuer/],
    [url("http://issuer.test"), /jwksUrl like https/],
    [url("https://user:password@issuer.test"), /without user or password/],
    [{ jwksFile: "absent.json" }, /absent.json: no such file/],
    [{ scope: "admin", prefix: "a/" }, /admin is for everything/],
    [{ jwksUri: "a" }, /did you mean jwksUrl/],
  ])
    assert.throws(() => load({ ...ENTRY, ...change }), message);
  for (const subjectPrefix of SUBJECT_PREFIXES.ofTeams)
    assert.equal(load({ ...ENTRY, ...TEAM, subjectPrefix }).tokens[0].subjectPrefix, subjectPrefix);
  assert.throws(
    () => load(ENTRY, { ...ENTRY, name: "a b" }),
    /name of .*tokens\.1\b.* must be 1 to/,
  );
  assert.throws(() => load({ scope: "read" }), /either token, or issuer/);
  for (const [field, a, b] of [
    ["name", "a", "b"],
    ["idempotencyNamespace", "a", "b"],
    ["watchers", 1, 2],
  ])
    assert.throws(() => load({ ...ENTRY, [field]: a }, { ...ENTRY, [field]: b }), /differs/);

  const jwk = { format: "jwk" };
  const [key] = issuer.jwks.keys;
  const small = generateKeyPairSync("rsa", { modulusLength: 1_024 }).publicKey.export(jwk);
  const longExponent = { kty: "RSA", n: "w".repeat(344), e: "w".repeat(516) };
  for (const [keys, message] of [
    [undefined, /not a JSON Web Key Set/],
    [[null], /not a JSON Web Key Set/],
    [[key, issuer.privateKey.export(jwk)], /private or symmetric/],
    [[key, { kty: "oct", k: "c2VjcmV0" }], /private or symmetric/],
    [[small, { ...key, use: "enc" }, { ...key, x: "AA" }, { ...key, alg: "HS256" }], /no public/],
    [[{ ...key, use: "jwt-svid" }], /whose "use" is "sig"/],
    [[longExponent], /no public/],
    [Array(101).fill(key), /more than 100 keys/],
  ]) {
    write({ "keys.json": JSON.stringify({ keys }) });
    assert.throws(() => load(ENTRY), message);
  }
});

test("the documented identities let a server listen on a public address", async (t) => {
  const { text } = blocksOf("docs/configuration.md").find(({ text }) => text.includes("jwksFile"));
  const { tokens } = JSON.parse(text);
  const { config, folder, configure } = configFolder(t, { tokens });
  issuer.entry(join(folder, tokens[0].jwksFile));
  const flags = { config, apiListen: "0.0.0.0:7110", apiUrl: "https://epoxy.test" };
  assert.ok(loadSettings({ flags, environment: {} }).files.includes(join(folder, "paris.json")));

  const { stdout } = await runCli(["--json", "config", "check", "--config", config]);
  const [pod, job] = JSON.parse(stdout).identities;
  assertFields(pod, { subject: tokens[0].subject, keys: 1 });
  assertFields(job, { jwksUrl: tokens[1].jwksUrl });

  const admin = { ...ENTRY, scope: "admin" };
  configure({ tokens: [admin, { scope: "admin", token: "the-static-admin-token" }] });
  assert.equal(localServerOf({ config }).fallbackToken, "the-static-admin-token");
});
