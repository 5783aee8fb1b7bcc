/** docs/operating/audit.md */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { openAuditLog } from "../../server/telemetry/audit-log.ts";
import { createLogger } from "../../server/telemetry/log.ts";
import { runCli } from "../cli/api-stub.ts";
import { assertFields, recordAudit, recordRoutes } from "../support/audit.ts";
import { configFolder } from "../support/certificates.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualNetwork } from "../support/virtual-network.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { fakeApp } from "./fake-replica.ts";

const TOKENS = [
  { token: new Secret("secret-root"), scope: "admin", name: "root" },
  { token: new Secret("secret-app"), scope: "write", prefix: "app/", name: "app" },
];
const as = (name) => ({ authorization: `Bearer secret-${name}` });
const set = (key) => ({ kind: "set", key, value: "secret" });
const brief = ({ outcome, keys }) =>
  [
    outcome,
    ...keys.map(({ action, key, failed }) => `${action} ${key}${failed ? " failed" : ""}`),
  ].join(", ");

async function audited(t) {
  const audit = recordAudit();
  const tokens = live(TOKENS);
  const datacenters = await virtualDatacenters(t, { tokens, auditLog: audit.auditLog });
  const send = (method, url, payload, headers) =>
    datacenters.servers[0].app.inject({
      method,
      url,
      payload,
      headers: { ...as("app"), ...headers },
    });
  return {
    ...audit,
    ...datacenters,
    tokens,
    send,
    lineOf: (...request) => send(...request).then(audit.one),
  };
}

test("every route logs its denials, and every route that may write or administer logs each request", async (t) => {
  const routes = recordRoutes(t);
  const { auditLog, one } = recordAudit();
  const { app } = fakeApp({ tokens: TOKENS, auditLog });
  t.after(() => app.close());
  app.post("/added-later", async () => ({}));
  await app.ready();
  assert.ok(routes.length > 50);
  for (const { method, url, name, scope } of routes) {
    if (scope !== undefined) {
      await app.inject({ method, url: `${url}?key=secret&token=secret`, headers: as("unknown") });
      assertFields(one(), {
        operation: name,
        outcome: "denied",
        tokenName: null,
        error: "unauthenticated",
      });
    }
    if (
      name === "POST /v1/reads" ||
      (["GET", "HEAD"].includes(method) && (scope ?? "read") === "read")
    )
      continue;
    const { statusCode: status } = await app.inject({
      method,
      url,
      headers: as("root"),
      payloadAsStream: true,
    });
    assertFields(one(), { operation: name, status, tokenName: scope ? "root" : null });
  }
  const payload = {
    name: "oslo",
    peerUrl: "http://user:secret@127.0.0.1:1",
    apiUrl: "http://127.0.0.1:2",
  };
  await app.inject({
    method: "POST",
    url: "/v1/cluster/replicas/2/replace",
    headers: as("root"),
    payload,
  });
  assertFields(one(), { target: "2", members: ["oslo"], outcome: "refused" });
});

test("a line says which keys changed, and a read has one only if it is denied", async (t) => {
  const { send, lineOf, take } = await audited(t);
  const unmet = {
    kind: "txn",
    checks: [{ key: "app/a", expectOneOf: ["other secret"] }],
    commands: [set("app/b")],
  };
  const remove = { kind: "txn", commands: [{ ...set("app/b"), value: null }] };
  for (const [expected, ...request] of [
    ["ok, set app/a", "PUT", "/v1/kv/app/a", "secret"],
    ["failed, set app/a failed", "PUT", "/v1/kv/app/a", "secret", { "if-none-match": "*" }],
    [
      "failed, check app/a failed, set app/b failed",
      "POST",
      "/v1/proposals",
      { commands: [unmet] },
    ],
    [
      "partial, check app/a failed, set app/b failed, set app/c",
      "POST",
      "/v1/proposals",
      { commands: [unmet, set("app/c")] },
    ],
    ["ok, delete app/b", "POST", "/v1/proposals", { commands: [remove] }],
    [
      "denied, set app/a, set other",
      "POST",
      "/v1/proposals",
      { commands: [set("app/a"), set("other")] },
    ],
    ["denied, delete app/a", "DELETE", "/v1/kv/app/a", undefined, as("unknown")],
    ["denied, get other", "POST", "/v1/reads", { keys: ["other"] }],
    ["denied, get other", "GET", "/console/key?key=other"],
    ["refused, set app/a", "PUT", "/v1/kv/app/a?secret=secret", "secret"],
    ["refused", "PUT", "/v1/kv/%zz", "secret"],
    ["refused", "POST", "/v1/proposals", { secret: "secret" }],
    ["ok, delete app/a, delete app/c", "DELETE", "/v1/kv?prefix=app/"],
  ])
    assert.equal(brief(await lineOf(...request)), expected);
  await send("GET", "/v1/kv/app/a");
  await send("POST", "/v1/reads", { keys: ["app/a"] });
  assert.deepEqual(take(), []);
  const { target } = await lineOf("POST", "/v1/leases", { ttlMs: 60_000 });
  assert.equal(
    (await lineOf("PUT", "/v1/kv/app/a", "secret", { "epoxy-lease": target })).keys[0].lease,
    target,
  );
  for (const outcome of ["ok", "failed"])
    assertFields(await lineOf("DELETE", `/v1/leases/${target}`), { target, outcome });
});

test("the line of a grant has its first write", async (t) => {
  const { lineOf } = await audited(t);
  const grant = (key, headers) => {
    const firstWrite = { key, value: "secret", expectOneOf: [null] };
    return lineOf("POST", "/v1/leases", { ttlMs: 60_000, firstWrite }, headers);
  };
  const once = { "idempotency-key": "once" };
  const { target, instance, keys } = await grant("app/a", once);
  assert.deepEqual(keys, [{ key: "app/a", action: "set", lease: target, version: 1 }]);
  assertFields(await grant("app/a", once), {
    outcome: "ok",
    target,
    instance,
    keys,
    replayed: true,
  });
  assert.equal(brief(await grant("app/a")), "failed, set app/a failed");
  assert.equal(brief(await grant("other")), "denied, set other");
});

test("multiplexed requests are logged one by one", async (t) => {
  const { send, take } = await audited(t);
  const requests = [
    ...["app/a", "other"].flatMap((key) =>
      ["PUT", "GET"].map((method) => ({ method, path: `/v1/kv/${key}`, body: "secret" })),
    ),
    {
      method: "POST",
      path: "/v1/proposals",
      body: { commands: [set("app/b")] },
      headers: { "x-forwarded-for": "192.0.2.9" },
    },
    { method: "secret", path: "secret" },
  ];
  await send(
    "POST",
    "/v1/joined",
    { requests },
    { "x-forwarded-for": "secret, ::1%secret, [2001:db8::1]:80, 192.0.2.1:80" },
  );
  const lines = take();
  assert.deepEqual(lines.map(brief).sort(), [
    "denied, get other",
    "denied, set other",
    "ok, set app/a",
    "ok, set app/b",
    "refused",
  ]);
  for (const { tokenName, address, forwardedFor } of lines)
    assert.deepEqual(
      [tokenName, address, forwardedFor],
      ["app", "127.0.0.1", [null, "::1", "2001:db8::1", "192.0.2.1"]],
    );
});

test("a write is logged with its outcome after its client has disconnected", async (t) => {
  const { cluster, urlOf, take, one } = await audited(t);
  const body = JSON.stringify({
    requests: [{ method: "PUT", path: "/v1/kv/app/a", body: "secret" }],
  });
  for (const [method, path] of [
    ["PUT", "/v1/kv/app/a"],
    ["POST", "/v1/joined"],
  ]) {
    const stall = virtualClock.sleep(300);
    cluster.datacenter(1).hooks.latency = () => stall;
    const request = virtualNetwork.request(urlOf(1) + path, {
      method,
      headers: { ...as("app"), "content-type": "application/json" },
    });
    request.on("error", () => {}).end(body);
    await virtualClock.sleep(100);
    request.destroy();
    await virtualClock.sleep(100);
    assert.deepEqual(take(), []);
    await virtualClock.sleep(1_000);
    assert.equal(brief(one()), "ok, set app/a");
  }
});

test("a timeout is logged as unknown, and its retries are linked to it, under the token's current name", async (t) => {
  const { cluster, tokens, lineOf } = await audited(t);
  const put = () =>
    lineOf("PUT", "/v1/kv/app/a", "secret", {
      "idempotency-key": "secret",
      "epoxy-timeout-ms": "500",
    });
  await virtualClock.sleep(2_000);
  cluster.isolate(1);
  const unknown = await put();
  assert.equal(brief(unknown), "unknown, set app/a");
  cluster.heal();
  await virtualClock.sleep(10_000);
  const { instance } = await put();
  tokens.set([{ ...TOKENS[1], name: "renamed" }]);
  const { idempotencyHash } = unknown;
  assertFields(await put(), {
    tokenName: "renamed",
    replayed: true,
    instance,
    idempotencyHash,
    keys: [{ ...unknown.keys[0], version: 1 }],
  });
});

test("binary keys and control characters are in base64, and a large proposal hides no key", async (t) => {
  const { lineOf } = await audited(t);
  const odd = [[255], "\n", "\x1b[2J", "\x9b", "\u2028", "\u202e"].map((bytes) => ({
    base64: Buffer.from(bytes).toString("base64"),
  }));
  const keys = [...odd, "é", ...Array.from({ length: 500 }, (_, i) => `${i}`.padEnd(1_024, "k"))];
  const line = await lineOf("POST", "/v1/proposals", { commands: keys.map(set) }, as("root"));
  assert.deepEqual(
    line.keys.map(({ key }) => key),
    keys,
  );
});

test("the page's example is written at any log level, after a rotation, and to the ordinary log if the file fails", async (t) => {
  const [config, example] = blocksOf("docs/operating/audit.md").map(({ text }) => text);
  const file = join(configFolder(t, {}, {}).folder, "audit.log");
  const load = (auditLog) =>
    loadSettings({
      flags: { config: "c", auditLog },
      environment: {},
      readFile: () => Buffer.from(config),
    });
  assert.throws(() => load("true"), /audit-log must be off, stdout or the absolute path/);
  const { tokens, auditLog } = load(file);
  const logged = [];
  const log = createLogger(
    { level: "silent", fields: { role: "server", name: "paris" } },
    { write: (line) => logged.push(line) },
  );
  const { servers } = await virtualDatacenters(t, {
    tokens,
    auditLog: openAuditLog(auditLog, log),
  });
  const headers = { authorization: `Bearer ${tokens[0].token.reveal()}` };
  const put = () =>
    servers[0].app.inject({
      method: "PUT",
      url: "/v1/kv/app/color",
      payload: "red",
      headers,
      remoteAddress: "10.1.0.7",
    });
  const rotate = () => {
    renameSync(file, `${file}.1`);
    return JSON.parse(readFileSync(`${file}.1`, "utf8"));
  };
  const { instance } = (await put()).json();
  const line = rotate();
  assert.deepEqual(line, {
    ...JSON.parse(example),
    instance,
    time: new Date(line.time).toISOString(),
  });
  await put();
  assert.equal(rotate().keys[0].version, 2);
  mkdirSync(file);
  assert.equal((await put()).statusCode, 200);
  assert.equal(JSON.parse(logged[0]).audit.keys[0].version, 3);
  assert.throws(() => openAuditLog(file, log), /cannot be opened \(EISDIR\)/);
});

test("equal idempotency keys share a hash only within a namespace", async (t) => {
  const { tokens, lineOf } = await audited(t);
  tokens.set(TOKENS.map((each) => ({ ...each, idempotencyNamespace: each.name })));
  const hashOf = async (name) =>
    (await lineOf("PUT", "/v1/kv/app/k", "v", { ...as(name), "idempotency-key": "k" }))
      .idempotencyHash;
  assert.equal(await hashOf("app"), await hashOf("app"));
  assert.notEqual(await hashOf("app"), await hashOf("root"));
});

test("config check fails for a file that cannot be opened, and creates none", async (t) => {
  const { folder } = configFolder(t, {}, {});
  const codeOf = async (name) =>
    (await runCli(["config", "check", "--audit-log", join(folder, name)])).code;
  assert.deepEqual(
    [
      await codeOf("missing/a.log"),
      await codeOf("."),
      await codeOf("a.log"),
      existsSync(join(folder, "a.log")),
    ],
    [2, 2, 0, false],
  );
});

test("a write that is denied for its scope has the keys of its body, and is denied even if that is malformed", async (t) => {
  const { tokens, lineOf } = await audited(t);
  tokens.set([{ ...TOKENS[1], scope: "read" }]);
  const body = { commands: [set("app/a")] };
  for (const [expected, ...request] of [
    ["denied, set app/a", "/v1/proposals", body],
    [
      "denied, set app/a",
      "/v1/joined",
      { requests: [{ method: "POST", path: "/v1/proposals", body }] },
    ],
    ["denied", "/v1/proposals", "{secret", { "content-type": "application/json" }],
    ["denied", "/v1/proposals", body, as("unknown")],
  ])
    assert.equal(brief(await lineOf("POST", ...request)), expected);
});

test("words with joiners stay searchable, and other invisible characters are JSON escapes", async (t) => {
  const file = join(configFolder(t, {}, {}).folder, "audit.log");
  const { app } = fakeApp({ auditLog: openAuditLog(file, createLogger({ level: "silent" })) });
  t.after(() => app.close());
  const keys = ["می\u200cخواهم", "👩\u200d💻", "a\u200bb\u{e0067}"];
  await app.inject({ method: "POST", url: "/v1/proposals", payload: { commands: keys.map(set) } });
  const line = readFileSync(file, "utf8");
  for (const text of [keys[0], keys[1], "a\\u200bb\\udb40\\udc67"])
    assert.ok(line.includes(`"key":"${text}"`), line);
});
