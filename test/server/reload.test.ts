/**
 * Reloading settings from real files: all or nothing, and never silently different from what the
 * files say.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { pino } from "pino";
import { type Ca, createCa, issue } from "../../cli/secrets/x509.ts";
import { createConnectPeer } from "../../server/peers/connect.ts";
import { followSettings } from "../../server/settings/follow.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import {
  configFolder,
  expired,
  type Files,
  intermediateCa,
  loopback,
} from "../support/certificates.ts";
import { until } from "../support/steady-cluster.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";
import { fakeApp } from "./fake-replica.ts";
import { health, pair, two } from "./peer-pair.ts";

const root = await createCa("root");
const newRoot = await createCa("new root");
const issuing = await intermediateCa(root, "issuing");
const leafOf = async (issuer: Ca, wanted = {}) => {
  const { cert, key } = await issue(issuer, loopback, wanted);
  return { "peer.pem": cert + (issuer === issuing ? issuing.cert : ""), "peer.key": key };
};
const working = { ...(await leafOf(issuing)), "ca.pem": root.cert };
const mutual = { peerTlsCert: "peer.pem", peerTlsKey: "peer.key", peerTlsCa: "ca.pem" };
const tokensOf = (token: string) => ({ tokens: [{ scope: "admin", token }] });
const oldToken = "the-token-at-startup";
const newToken = "the-token-after-it";
const NEVER_MS = 3_600_000;

/** The settings of a running process. Without `pollMs` it reloads only on `hangUp`. */
function start(t: TestContext, config: object, files: Files = {}, pollMs = NEVER_MS) {
  useSteadyTimeouts(t);
  const folder = configFolder(t, config, files);
  const lines: string[] = [];
  const log = pino(
    { base: null, timestamp: false, formatters: { level: (level) => ({ level }) } },
    { write: (line) => lines.push(line) },
  );
  const again = () => loadSettings({ flags: { config: folder.config }, environment: {} });
  const stop = new AbortController();
  t.after(() => stop.abort());
  const now = followSettings({ settings: again(), again, log, pollMs, signal: stop.signal });
  const hangUp = () => {
    process.emit("SIGHUP");
    return now.settingsProblems();
  };
  const logged = (level: string) =>
    lines.filter((line) => line.includes(`"level":"${level}"`)).join("");
  return {
    ...folder,
    now,
    hangUp,
    logged,
    tokens: () => now.tokens.now().map(({ token }) => token.reveal()),
  };
}

const broken: [string, Files, RegExp][] = [
  [
    "only the intermediate CA",
    { "ca.pem": issuing.cert },
    /ca\.pem has the intermediate CA .* without its root/,
  ],
  ["a certificate of an untrusted CA", await leafOf(newRoot), /is not signed by a CA in/],
  ["an expired certificate", await leafOf(root, expired), /peer\.pem has expired/],
  [
    "a glued chain",
    { "peer.pem": working["peer.pem"].replace("-\n-", "--") },
    /peer\.pem: line \d+ joins two PEM blocks/,
  ],
  [
    "a bundle whose last CAs OpenSSL skips",
    { "ca.pem": root.cert + issuing.cert.trim() + newRoot.cert },
    /joins two PEM blocks/,
  ],
];
for (const [what, files, reason] of broken)
  test(`a reload with ${what} changes nothing, until the files are corrected`, async (t) => {
    const server = start(t, { ...mutual, ...tokensOf(oldToken) }, working);
    const before = server.now.peerTls.now();
    server.write(files);
    server.configure({ ...mutual, ...tokensOf(newToken) });
    assert.match((await server.hangUp()).join(), reason);
    assert.match(server.logged("error"), reason);
    assert.deepEqual(
      [server.now.peerTls.now() === before, server.tokens(), server.logged("info")],
      [true, [oldToken], ""],
    );
    server.write(working);
    assert.deepEqual([await server.hangUp(), server.tokens()], [[], [newToken]]);
  });

test("a process starts with files that fail the handshake test, warns, and can still renew them and its tokens", async (t) => {
  const server = start(
    t,
    { ...mutual, ...tokensOf(oldToken) },
    { ...working, "ca.pem": newRoot.cert },
  );
  assert.match((await server.now.settingsProblems()).join(), /is not signed by a CA in/);
  assert.match(server.logged("warn"), /is not signed by a CA in/);
  const renewed = await leafOf(issuing);
  server.write(renewed);
  server.configure({ ...mutual, ...tokensOf(newToken) });
  await server.hangUp();
  assert.deepEqual(
    [server.now.peerTls.now()?.cert, server.tokens(), server.logged("error")],
    [renewed["peer.pem"], [newToken], ""],
  );
});

test("datacenters connect in both directions at every step of the CA rotation in SECURITY.md", async (t) => {
  const a = start(t, mutual, working);
  const b = start(t, mutual, working);
  const steps: Files[] = [
    { "ca.pem": root.cert + newRoot.cert },
    await leafOf(newRoot),
    { "ca.pem": newRoot.cert },
  ];
  for (const step of steps)
    for (const datacenter of [a, b]) {
      const before = datacenter.now.peerTls.now();
      datacenter.write(step);
      assert.deepEqual(await datacenter.hangUp(), []);
      assert.notEqual(datacenter.now.peerTls.now(), before);
      for (const [from, to] of [[a, b] as const, [b, a] as const]) {
        const { peers } = await pair(t, {
          tls: to.now.peerTls,
          peers: { connect: createConnectPeer(from.now.peerTls) },
        });
        assert.equal(
          (await peers.request(two, health, { timeoutMs: 60_000 })).reply.kind,
          "healthOk",
        );
      }
    }
  assert.equal(a.logged("warn") + b.logged("warn"), "");
});

test("files that the config file names later are followed, even if they are written after it", async (t) => {
  const server = start(t, mutual, working, 5);
  server.configure({ ...mutual, peerTlsCert: "moved.pem", peerTlsKey: "moved.key" });
  await until("the missing files are reported", () => server.logged("error").includes("moved.pem"));
  for (const { cert, key } of [await issue(root, loopback), await issue(root, loopback)]) {
    server.write({ "moved.pem": cert, "moved.key": key });
    await until("the certificate is in use", () => server.now.peerTls.now()?.cert === cert);
  }
});

test("a reload does not open the API by removing the last token", async (t) => {
  const server = start(t, tokensOf(oldToken));
  const { app } = fakeApp({ tokens: server.now.tokens });
  t.after(() => app.close());
  for (const config of [{ tokens: [] }, {}, { insecure: true }]) {
    server.configure(config);
    assert.match(
      (await server.hangUp()).join(),
      /no token is left.*restart to serve without tokens/,
    );
    assert.equal(
      (await app.inject({ method: "PUT", url: "/v1/kv/a", payload: "1" })).statusCode,
      401,
    );
  }
});

test("an insecure server drops its last token with a warning", async (t) => {
  const server = start(t, { insecure: true, ...tokensOf(oldToken) });
  server.configure({ insecure: true });
  assert.deepEqual([await server.hangUp(), server.tokens()], [[], []]);
  assert.match(server.logged("warn"), /the API is now open to every client/);
});

test("the log names the changed settings that need a restart, without their values", async (t) => {
  const { peerTlsCa: _, ...oneWay } = mutual;
  const server = start(t, oneWay, working);
  await server.hangUp();
  assert.equal(server.logged("warn"), "");
  server.configure({
    ...mutual,
    peerSecrets: ["b".repeat(32)],
    logLevel: "debug",
    redis: "redis://:hidden@127.0.0.1:1",
  });
  await server.hangUp();
  const { settings, msg } = JSON.parse(server.logged("warn"));
  assert.deepEqual(settings.sort(), ["logLevel", "peerSecrets", "peerTlsCa", "redis"]);
  assert.match(msg, /only after a restart/);
  assert.doesNotMatch(server.logged("warn"), /bbb|hidden/);
});

test("the log says that a changed list of replicas waits for SIGHUP", async (t) => {
  const server = start(t, {}, {}, 5);
  server.configure({
    replicas: [{ name: "dc-1", peerUrl: "http://127.0.0.1:7111", apiUrl: "http://127.0.0.1:7110" }],
  });
  await until("it is logged", () => /replicas.*SIGHUP/.test(server.logged("warn")));
});
