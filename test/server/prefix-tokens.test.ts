/** A token for some keys reaches only these, on every way to a key: real replicas, over HTTP. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import type { ApiToken } from "../../server/access/tokens.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";
import { scaled } from "../support/wait.ts";
import { fakeApp, silentLog } from "./fake-replica.ts";

const file = {
  tokens: [
    { scope: "admin", token: "the-admin-of-everything" },
    { scope: "write", token: "the-services-of-team-a", prefix: "a/" },
    { scope: "read", token: "the-services-of-team-a", prefix: "shared/é" },
    { scope: "write", token: "the-services-of-team-b", prefix: "b/" },
    { scope: "read", token: "the-services-of-team-b" },
  ],
};
const read = (text: object) =>
  loadSettings({
    flags: { config: "c.json" },
    environment: {},
    readFile: () => Buffer.from(JSON.stringify(text)),
  });
const { tokens } = read(file);

type Body = string | object | undefined;

/** @returns a function that returns the status, and the body if that is 200 */
function sender(places: readonly { readonly apiUrl: string }[]) {
  return async (
    token: string,
    request: string,
    body?: Body,
    headers: Record<string, string> = {},
  ) => {
    const [method, path] = request.split(" ") as [string, string];
    const response = await fetch(`${places[0]?.apiUrl}${path}`, {
      method,
      headers: {
        accept: "application/json",
        "content-type": "application/json",
        authorization: `Bearer ${token}`,
        ...headers,
      },
      ...(body === undefined
        ? {}
        : { body: typeof body === "string" ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    return response.status === 200 ? text : `${response.status} ${JSON.parse(text).error.message}`;
  };
}

const admin = "the-admin-of-everything";
const teamA = "the-services-of-team-a";
const teamB = "the-services-of-team-b";
const commandsOf = (...commands: object[]) => ({ commands });
const set = (key: string, more: object = {}) => ({ kind: "set", key, value: "1", ...more });

test("keys, lists, reads, proposals and multiplexed requests", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  await send(
    admin,
    "POST /v1/proposals",
    commandsOf(...["a/1", "ab", "b/1", "shared/é1", "shared/e"].map((key) => set(key))),
  );
  const txn = (checked: string, written: string) =>
    commandsOf({
      kind: "txn",
      checks: [{ key: checked, expectVersion: 1 }],
      commands: [{ kind: "add", key: written, delta: 1 }],
    });
  const allowed: [string, Body?][] = [
    ["GET /v1/kv/a%2F1"],
    ["GET /v1/kv/shared/%C3%A91"],
    ["PUT /v1/kv/a/2", "2"],
    ["DELETE /v1/kv/a/2"],
    ["GET /v1/kv?prefix=a/"],
    ["GET /v1/kv?prefix=a/1"],
    ["GET /console/keys?prefix=a/&search=1"],
    ["POST /v1/reads", { keys: ["a/1", "shared/é1"] }],
    ["POST /v1/proposals", commandsOf(set("a/3"), { kind: "get", key: "shared/é1" })],
    ["POST /v1/proposals", txn("shared/é1", "a/4")],
    ["GET /v1/cluster"],
    ["GET /console/session"],
    ["DELETE /v1/kv?prefix=a/4"],
  ];
  for (const [request, body] of allowed)
    assert.doesNotMatch(await send(teamA, request, body), /^\d/, request);

  const refused: [string, Body?][] = [
    ["GET /v1/kv/ab"],
    ["GET /v1/kv/a"],
    ["GET /v1/kv/none-there"],
    ["PUT /v1/kv/b/1", "2"],
    ["PUT /v1/kv/shared/%C3%A91", "2"],
    ["DELETE /v1/kv/b/1"],
    ["GET /v1/kv"],
    ["GET /v1/kv?prefix=a"],
    ["GET /v1/kv?prefix=shared/"],
    ["GET /v1/watch"],
    ["GET /v1/watch?prefix=a"],
    ["GET /v1/watch?key=b/1"],
    ["POST /v1/reads", { keys: ["a/1", "b/1"] }],
    ["POST /v1/proposals", commandsOf(set("a/9"), set("b/9"))],
    ["POST /v1/proposals", commandsOf(set("a/9"), { kind: "get", key: "b/1" })],
    [
      "POST /v1/proposals",
      commandsOf(set("a/9"), { kind: "checkAndSet", key: "b/1", expectVersion: 0, newValue: "" }),
    ],
    ["POST /v1/proposals", txn("b/1", "a/9")],
    ["POST /v1/proposals", txn("a/1", "b/1")],
    ["GET /v1/leases"],
    ["GET /v1/backup"],
    ["POST /v1/backup/confirm", {}],
    ["GET /v1/verify"],
    ["GET /v1/verify/lost-history"],
    ["POST /v1/verify/accept-loss", {}],
    ["GET /v1/instances/1.1"],
    ["GET /metrics"],
    ["GET /console/keys?search=a/"],
    ["GET /console/keys?prefix=a"],
    ["GET /console/own"],
    ["GET /console/overview"],
    ["GET /console/leases"],
    ["GET /console/token-base"],
    ["GET /gateway/collect?prefix=a/"],
    ["GET /console/key?key=b/1"],
    ["GET /console/key/datacenters?key=b/1"],
    ["GET /console/instances/1.1"],
    ["GET /v1/history?key=b/1"],
    ["GET /v1/deletions"],
    ["GET /v1/deletions?prefix=a"],
    ["GET /v1/deletions?key=b/1"],
    ["DELETE /v1/kv?prefix=a"],
    ["DELETE /v1/kv?prefix=shared/%C3%A9"],
  ];
  for (const [request, body] of refused)
    assert.match(await send(teamA, request, body), /^403 /, request);
  assert.match(
    await send(teamA, "PUT /v1/kv/b/1", ""),
    /this token is not for this key: its scope write is for keys that begin with "a\/"$/,
  );
  assert.match(
    await send(teamA, "GET /v1/kv"),
    /needs a token for all keys: its scope read is for keys that begin with "a\/" or "shared\/é"$/,
  );
  assert.match(
    await send(admin, "GET /v1/kv/a/9"),
    /^404/,
    "no part of a refused proposal is done",
  );

  const requests = [...allowed.slice(0, 4), ...refused.slice(0, 6), refused[12]].map((each) => {
    const [method, path] = (each as [string])[0].split(" ");
    return { method, path, body: each?.[1] };
  });
  const lines = (await send(teamA, "POST /v1/joined", { requests })).trim().split("\n");
  const statuses = lines.map((line) => JSON.parse(line)).sort((a, b) => a.request - b.request);
  assert.deepEqual(
    statuses.map(({ status }) => status),
    [200, 200, 200, 200, 403, 403, 403, 403, 403, 403, 403],
  );
  // All keys are read, and some written.
  assert.doesNotMatch(await send(teamB, "GET /v1/kv"), /^\d/);
  assert.match(await send(teamB, "PUT /v1/kv/a/1", "2"), /^403/);
});

test("the example of SECURITY.md does what is said there", async (t) => {
  const [{ text = "" } = {}] = blocksOf("SECURITY.md").filter(
    ({ language, text }) => language === "json" && text.includes("tokens"),
  );
  const example = JSON.parse(text);
  const settings = read(example);
  const { app } = fakeApp({
    tokens: settings.tokens,
    allowedOrigins: live(settings.allowedOrigins),
  });
  t.after(() => app.close());
  const authorization = `Bearer ${example.tokens[0].token}`;
  const send = async (method: "GET" | "PUT", url: string) =>
    (await app.inject({ method, url, headers: { authorization } })).statusCode;
  assert.deepEqual(
    [
      await send("PUT", "/v1/kv/orders/1"),
      await send("PUT", "/v1/kv/shared/1"),
      await send("PUT", "/v1/kv/x"),
    ],
    [200, 403, 403],
  );
  assert.deepEqual(
    [await send("GET", "/v1/kv?prefix=orders/"), await send("GET", "/v1/kv?prefix=shared/")],
    [200, 200],
  );
  const { headers } = await app.inject({
    url: "/healthz",
    headers: { origin: "https://app.example" },
  });
  assert.equal(headers["access-control-allow-origin"], "https://app.example");
});

test("a lease can be used only with write permission for all its keys", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  const grant = async (token: string) =>
    JSON.parse(await send(token, "POST /v1/leases", { ttlMs: 60_000 })).id as string;
  const ofA = await grant(teamA);
  const ofBoth = await grant(teamA);
  const attach = (token: string, key: string, lease: string) =>
    send(token, `PUT /v1/kv/${key}`, "1", { "epoxy-lease": lease });
  assert.doesNotMatch(await attach(teamA, "a/1", ofA), /^\d/);
  assert.doesNotMatch(await attach(teamA, "a/2", ofA), /^\d/);
  assert.match(
    await attach(teamB, "b/1", ofA),
    /^403 the lease has keys that this token may not write/,
  );
  assert.match(
    await send(
      teamB,
      "POST /v1/proposals",
      commandsOf({ kind: "txn", commands: [set("b/1", { lease: ofA })] }),
    ),
    /^403/,
  );
  assert.match(await send(teamB, `DELETE /v1/leases/${ofA}`), /^403/);
  // A client that may read a key sees its lease, and could keep alive the key of an owner that is
  // gone.
  assert.match(
    await send(teamB, `POST /v1/leases/${ofA}/renew`),
    /^403 .*none of the keys of this lease/,
  );
  assert.match(await send(teamA, "GET /v1/kv/a/1"), /"value":"1"/);

  await attach(admin, "a/3", ofBoth);
  await attach(admin, "b/3", ofBoth);
  assert.match(await send(teamA, `GET /v1/leases/${ofBoth}`), /^403/);
  assert.match(await send(teamA, `DELETE /v1/leases/${ofBoth}`), /^403/);
  assert.match(await send(teamA, `POST /v1/leases/${ofBoth}/renew`), /ttlMs/);
  assert.match(await send(teamA, `GET /v1/leases/${ofA}`), /"keys":\["a\/1","a\/2"\]/);
  assert.equal(await send(teamA, `DELETE /v1/leases/${ofA}`), '{"ended":true}');
  assert.match(await send(teamA, "GET /v1/kv/a/1"), /^404/);
});

test("a route without a check of its own refuses them, and each that has one is tested above", async (t) => {
  const { app } = fakeApp({ tokens });
  t.after(() => app.close());
  const checking: string[] = [];
  app.addHook("onRoute", ({ url, method, config }) => {
    if (config?.checksKeys === true && method !== "HEAD") checking.push(`${method} ${url}`);
  });
  await app.ready();
  assert.deepEqual(checking.sort(), [
    "DELETE /v1/kv",
    "DELETE /v1/kv/*",
    "DELETE /v1/leases/:id",
    "GET /console/key",
    "GET /console/key/datacenters",
    "GET /console/keys",
    "GET /console/session",
    "GET /metrics",
    "GET /v1/cluster",
    "GET /v1/deletions",
    "GET /v1/history",
    "GET /v1/kv",
    "GET /v1/kv/*",
    "GET /v1/leases/:id",
    "GET /v1/watch",
    "POST /v1/joined",
    "POST /v1/leases",
    "POST /v1/leases/:id/acquire",
    "POST /v1/leases/:id/release",
    "POST /v1/leases/:id/renew",
    "POST /v1/leases/:id/revoke",
    "POST /v1/locks",
    "POST /v1/proposals",
    "POST /v1/reads",
    "PUT /v1/kv/*",
  ]);
});

test("a revoked token ends its watches, and the others go on", async (t) => {
  const now = live<readonly ApiToken[]>(tokens);
  const { places } = await servedCluster(t, { tokens: now });
  const watch = (token: string) =>
    fetch(`${places[0].apiUrl}/v1/watch?prefix=a/`, {
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.timeout(scaled(20_000)),
    });
  const opened = await watch(teamA);
  assert.equal(opened.status, 200);
  now.set(tokens.slice(0, 1));
  assert.match(await opened.text(), /^: watching/);
  assert.equal((await watch(teamA)).status, 401);
  const again = await watch(admin);
  assert.equal(again.status, 200);
  await again.body?.cancel();
});

test("a changed config file applies without a restart, and an invalid one is ignored", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  const config = join(folder, "epoxy.json");
  t.after(() => rmSync(folder, { recursive: true }));
  const before = process.listeners("SIGHUP");
  t.after(() => {
    for (const listener of process.listeners("SIGHUP"))
      if (!before.includes(listener)) process.off("SIGHUP", listener);
  });
  const write = (text: object) => writeFileSync(config, JSON.stringify(text));
  write(file);
  const again = () =>
    loadSettings({ flags: { config }, environment: { EPOXY_READ_TOKEN: "always-the-same-one" } });
  const errors: string[] = [];
  const log = {
    ...silentLog,
    info: () => undefined,
    error: ({ error }: { error: string }) => void errors.push(error),
  };
  const stop = new AbortController();
  t.after(() => stop.abort());
  const now = followSettings({
    settings: again(),
    again,
    log: log as never,
    pollMs: 20,
    signal: stop.signal,
  });
  const shown = () => now.tokens.now().map(({ token }) => token.reveal());
  assert.equal(shown().length, 6);

  write({
    tokens: [{ scope: "write", token: "a-new-one-for-team-a", prefix: "a/" }],
    allowedOrigins: ["https://app.example"],
  });
  await until("the file was noticed", () => Promise.resolve(shown().length === 2));
  assert.deepEqual(
    [shown(), now.allowedOrigins.now()],
    [["always-the-same-one", "a-new-one-for-team-a"], ["https://app.example"]],
  );

  write({ tokens: [{ scope: "admin", token: "a-new-one-for-team-a", prefix: "a/" }] });
  process.emit("SIGHUP");
  await now.settingsProblems();
  assert.match(errors.join(), /scope admin is for everything/);
  assert.equal(shown().length, 2);
  write({});
  process.emit("SIGHUP");
  await now.settingsProblems();
  assert.deepEqual(shown(), ["always-the-same-one"]);

  // For example in a folder that this user may not open any more.
  errors.length = 0;
  rmSync(config);
  symlinkSync(config, config);
  await until("that it cannot be read was noticed", () => Promise.resolve(errors.length > 0));
  assert.deepEqual(shown(), ["always-the-same-one"]);
});
