/** The names and the idempotency namespaces of tokens: SECURITY.md. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { tokenOf } from "../../cli/client-credentials.ts";
import { live } from "../../server/access/live.ts";
import { inNamespace } from "../../server/http/request-headers.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { virtualGateway } from "../consul/virtual-gateways.ts";
import { configFolder } from "../support/certificates.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { followVolume } from "../support/secret-volume.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const [A, B, C, D] = [..."abcd"].map((letter) => `secret-${letter.repeat(16)}`);
const ADD = { commands: [{ kind: "add", key: "n", delta: 1 }] };

function load(lines, tokens = []) {
  const readFile = (path) =>
    Buffer.from(path === "config" ? JSON.stringify({ tokens }) : lines.join("\n"));
  return loadSettings({
    flags: { config: "config" },
    environment: { EPOXY_WRITE_TOKEN_FILE: "tokens" },
    readFile,
  });
}

async function served(t) {
  const tokens = live(
    load([`${A} idempotencyNamespace=a`, `${B} idempotencyNamespace=b`, C]).tokens,
  );
  const { cluster, servers } = await virtualDatacenters(t, { tokens });
  let sent = 0;
  // Each request goes to another datacenter.
  const send = (token, key, method, url, payload) =>
    servers[sent++ % 3].app.inject({
      method,
      url,
      payload,
      headers: { authorization: `Bearer ${token}`, "idempotency-key": key },
    });
  return {
    cluster,
    tokens,
    send,
    add: (token, key) => send(token, key, "POST", "/v1/proposals", ADD),
  };
}

test("the token file of SECURITY.md works for servers and commands, and attributes apply to all entries of a token", (t) => {
  const { text } = blocksOf("SECURITY.md").find(({ text }) => text.includes("name=deploy"));
  const { tokens, warnings } = load(
    [text, A],
    [{ scope: "read", token: `"${A}"`, name: "a", idempotencyNamespace: "n" }],
  );
  assert.deepEqual(
    tokens.map((each) => `${each.name} ${each.idempotencyNamespace}`),
    ["deploy undefined", "billing billing", "a n", "a n"],
  );
  assert.deepEqual(warnings, []);
  assert.equal(
    tokenOf({ tokenFile: join(configFolder(t, {}, { text }).folder, "text") }),
    "a-secret-of-the-pipeline",
  );
});

test("an attribute without its token grants nothing, and gets a warning that does not quote it", (t) => {
  for (const text of [
    `${A}\n name=deploy-pipeline\n`,
    `${A}\r name=deploy-pipeline`,
    `${A}\nname=ci`,
    `${A} name=a\nidempotencyNamespace=billing`,
    ` name=deploy-pipeline idempotencyNamespace=billing\n${A}`,
    `"Name=deploy-pipeline"\n${A}`,
    `name=b ${B}\n${A}`,
  ]) {
    const { tokens, warnings } = load([text]);
    assert.deepEqual(
      tokens.map((each) => [each.token.reveal(), each.idempotencyNamespace]),
      [[A, undefined]],
      text,
    );
    assert.match(
      warnings.join(),
      /a line in EPOXY_WRITE_TOKEN_FILE begins with name=.*grants nothing/,
    );
    assert.doesNotMatch(warnings.join(), /secret-/);
    assert.equal(tokenOf({ tokenFile: join(configFolder(t, {}, { text }).folder, "text") }), A);
  }
  assert.equal(load([A], [{ scope: "admin", token: " name=deploy-pipeline" }]).tokens.length, 1);
});

test("settings whose only token is an attribute are refused, at the start and at a reload", async (t) => {
  const line = " name=deploy-pipeline\n";
  assert.throws(() => load([line]), /grants nothing/);
  assert.throws(
    () => loadSettings({ flags: {}, environment: { EPOXY_ADMIN_TOKEN: line } }),
    /grants nothing/,
  );
  const volume = followVolume(t, { EPOXY_ADMIN_TOKEN_FILE: A });
  assert.deepEqual(await volume.reload({ EPOXY_ADMIN_TOKEN_FILE: `${A}\n${line}` }), []);
  assert.match(volume.logged(), /grants nothing/);
  assert.match((await volume.reload({ EPOXY_ADMIN_TOKEN_FILE: line })).join(), /grants nothing/);
  assert.deepEqual(
    volume.live.tokens.now().map(({ token }) => token.reveal()),
    [A],
  );
});

test("wrong attributes are refused without quoting a token", () => {
  for (const [expected, ...lines] of [
    [/only name=/, `${A} namespace=a`],
    [/only name=/, `${A} name=a name=b`],
    [/number 2 in EPOXY_\w+_FILE\) must be 1 to 63/, B, `${A} name=`],
    [/is itself a token/, `${A} name=${A}`],
    [/differs between its entries/, `${A} idempotencyNamespace=a`, `${A} idempotencyNamespace=b`],
    [/named a must have the same/, `${A} name=a idempotencyNamespace=a`, `${B} name=a`],
  ])
    assert.throws(
      () => load(lines),
      ({ message }) => expected.test(message) && !message.includes("secret-"),
      lines[0],
    );
  assert.match(load([`${A} idempotencyNamespace=a`, B]).warnings.join(), /can execute twice/);
});

test("a reload applies a name, and warns of a changed namespace", async (t) => {
  const volume = followVolume(t, { EPOXY_WRITE_TOKEN_FILE: A });
  await volume.reload({ EPOXY_WRITE_TOKEN_FILE: `${A} name=a` });
  assert.equal(volume.live.tokens.now()[0].name, "a");
  assert.doesNotMatch(volume.logged(), /idempotencyNamespace/);
  await volume.reload({ EPOXY_WRITE_TOKEN_FILE: `${B} name=a idempotencyNamespace=a` });
  assert.match(volume.logged(), /idempotencyNamespace of a token has changed/);
});

test("every kind of write executes once in each namespace", async (t) => {
  const { cluster, send, add } = await served(t);
  const hour = Math.floor(virtualClock.wallMs() / 3_600_000);
  const leases = new Set();
  for (const [i, token] of [A, B, C, A, B, C].entries()) {
    for (const key of ["k", "k".repeat(256), `${hour}\t`.padEnd(256, "k")])
      assert.equal((await add(token, key)).statusCode, 200);
    const requests = [
      { method: "POST", path: "/v1/proposals", headers: { "idempotency-key": "k" }, body: ADD },
    ];
    assert.equal(
      (await send(token, "carrier", "POST", "/v1/joined", { requests })).json().status,
      200,
    );
    assert.equal(await cluster.read(1, "n"), `${3 * Math.min(i + 1, 3)}`);
    assert.equal((await send(token, "put", "PUT", "/v1/kv/k", token)).json().version, (i % 3) + 1);
    leases.add((await send(token, "grant", "POST", "/v1/leases", { ttlMs: 60_000 })).json().id);
    await send(token, `fill ${i}`, "PUT", "/v1/kv/p/k", "v");
    await send(token, "delete", "DELETE", "/v1/kv?prefix=p/");
    assert.equal(await cluster.read(1, "p/k"), i < 3 ? null : "v");
  }
  assert.equal(leases.size, 3);
  assert.equal((await add(A, `${hour + 9}\tk`)).json().error.code, "idempotencyKeyExpired");
});

test("the stored form of a key is stable across releases, and no client can send it", async (t) => {
  const { tokens, add } = await served(t);
  assert.equal(inNamespace("k", tokens.now()), "\x7foxn0uQXhkmnf2lSn6LP4HqygmU704MCaxWYN2uEBrDQ");
  for (const key of ["k", "1\tk"])
    assert.equal((await add(C, inNamespace(key, tokens.now()))).statusCode, 400);
});

test("naming or rotating a token does not make a retry execute twice", async (t) => {
  const { cluster, tokens, add } = await served(t);
  for (const namespace of ["", "idempotencyNamespace=a"])
    for (const line of [A, `${A} name=first`, `${D} name=first`, `${D} name=second`]) {
      tokens.set(load([`${line} ${namespace}`]).tokens);
      assert.equal((await add(line.split(" ")[0], "k")).statusCode, 200);
      assert.equal(await cluster.read(1, "n"), namespace === "" ? "1" : "2");
    }
});

test("a server and a gateway accept the whole line of a named token, as Prometheus sends it", async (t) => {
  const { tokens } = load([`${A} name=monitor`]);
  const { servers, urlOf } = await virtualDatacenters(t, { tokens });
  const gateway = await virtualGateway(t, { endpoints: [urlOf(1)], token: A });
  for (const [line, isAccepted] of [
    [`${A} name=monitor`, true],
    [`${A}\tidempotencyNamespace=other  name=other`, true],
    [`${A} name=monitor watchers=5 writeBytesPerSecond=1000`, true],
    [`${B} name=monitor`, false],
    [`${A} scope=admin`, false],
    ["name=monitor", false],
  ]) {
    const headers = { authorization: `Bearer ${line}` };
    const { statusCode } = await servers[0].app.inject({ url: "/metrics", headers });
    const { status } = await gateway.withHeaders(headers).send("GET", "/metrics");
    assert.deepEqual([statusCode, status], isAccepted ? [200, 200] : [401, 403], line);
  }
});
