/**
 * TLS at both ports: which clients are served, the errors of the others, and certificate reloads.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { describe, type TestContext, test } from "node:test";
import { connect as connectTls } from "node:tls";
import { pino } from "pino";
import { buildConnector } from "undici";
import { createCa, type Issued, issue } from "../../cli/secrets/x509.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Epoch } from "../../protocol/types.ts";
import { encodeRequest } from "../../protocol/wire/versioned.ts";
import type { Tls } from "../../server/access/certificates.ts";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { buildApp } from "../../server/app.ts";
import { listen } from "../../server/http/listen.ts";
import { type ConnectPeer, createConnectPeer } from "../../server/peers/connect.ts";
import { STREAM_PATH, STREAM_PROTOCOL, VERSIONS_HEADER } from "../../server/peers/paths.ts";
import { type ConfigError, loadSettings } from "../../server/settings/settings.ts";
import { buildWorkerApp } from "../../server/worker-app.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { fakeDeps } from "./fake-replica.ts";
import { header, health, kvGet, large, pair, secret, two } from "./peer-pair.ts";

const ours = await createCa("ours");
const others = await createCa("others");
const here = ["127.0.0.1", "localhost"];
const own = await issue(ours, here);
const tlsOf = ({ cert, key }: Issued, ca: string | null = ours.cert): Tls => ({
  cert,
  key: new Secret(key),
  ca,
});
const options = { timeoutMs: 60_000 };
const small: PeerRequest = { kind: "freeze", epoch: 1 as Epoch };
const dayMs = 86_400_000;

/** Sends to a peer with this certificate, from a datacenter with that one. */
async function reasonOf(t: TestContext, there: Tls, client: Tls | "none"): Promise<string> {
  const connect: ConnectPeer =
    client === "none" ? buildConnector({ ca: ours.cert }) : createConnectPeer(live(client));
  const { peers } = await pair(t, { tls: live(there), peers: { connect, clock: steadyClock } });
  return peers.request(two, health, options).then(
    ({ reply }) => reply.kind,
    ({ message }: Error) => message,
  );
}

describe("between datacenters", async () => {
  test("messages and their streams are encrypted, whatever their size", async (t) => {
    const tls = live(tlsOf(own));
    const secrets = [secret];
    const { app, peers } = await pair(t, {
      tls,
      app: { secrets },
      peers: { secrets, connect: createConnectPeer(tls), clock: steadyClock },
    });
    let posts = 0;
    app.server.on("request", () => void posts++);
    // Messages are posted until the stream is open.
    for (let before = -1, sent = 0; posts !== before; sent++) {
      assert.ok(sent < 1_000, "no message went on the stream");
      before = posts;
      assert.equal((await peers.request(two, small, options)).reply.kind, "ok");
    }
    assert.equal((await peers.request(two, large, options)).reply.kind, "ok");
    await Promise.all(
      Array.from({ length: 50 }, (_, i) => peers.request(two, kvGet(`${i}`), options)),
    );
  });

  const cases: [string, Tls, Tls | "none", RegExp][] = [
    [
      "both have a certificate of one CA",
      tlsOf(own),
      tlsOf(await issue(ours, ["far.example"])),
      /^healthOk$/,
    ],
    ["the client has none, and none is needed", tlsOf(own, null), "none", /^healthOk$/],
    ["the client has none", tlsOf(own), "none", /refused: clients need a certificate/],
    [
      "the client has one of another CA",
      tlsOf(own),
      tlsOf(await issue(others, here)),
      /refused: the client's certificate is refused/,
    ],
    [
      "it has one of another CA",
      tlsOf(await issue(others, here), null),
      tlsOf(own),
      /CA of its certificate is not trusted here/,
    ],
    [
      "it has one for another name",
      tlsOf(await issue(ours, ["far.example"])),
      tlsOf(own),
      /for other names/,
    ],
    [
      "it has an expired one",
      tlsOf(await issue(ours, here, { fromMs: Date.now() - 9 * dayMs, days: 8 })),
      tlsOf(own),
      /expired/,
    ],
  ];
  for (const [how, there, client, message] of cases)
    test(`${how}: ${message.source}`, async (t) =>
      assert.match(await reasonOf(t, there, client), message));
});

/** A request as curl makes it, over a connection of its own. */
async function send(
  port: number,
  given: object,
): Promise<{ status: number; text: string; session: Buffer | undefined }> {
  const outgoing = request({
    host: "127.0.0.1",
    port,
    path: "/metrics",
    ca: ours.cert,
    agent: false,
    ...given,
  });
  let session: Buffer | undefined;
  outgoing.on("socket", (socket) => socket.on("session", (next: Buffer) => (session = next)));
  const [response] = await once(outgoing.end(), "response");
  let text = "";
  for await (const piece of response) text += piece;
  return { status: response.statusCode, text, session };
}

async function serve(t: TestContext, tls: ReturnType<typeof live<Tls | null>>, build = buildApp) {
  const warnings: string[] = [];
  const log = pino(
    { level: "warn" },
    { write: (line) => void warnings.push(JSON.parse(line).error) },
  );
  const app = build(fakeDeps({ log }), tls);
  t.after(() => app.close());
  await listen(app, { host: "127.0.0.1", port: 0 }, "the API");
  return { server: app.server, port: (app.server.address() as AddressInfo).port, warnings };
}

/** Sends `text` on a new connection, and returns all that arrives until the server closes it. */
async function exchange(port: number, text: string, given: object = {}): Promise<string> {
  const socket = connectTls({ host: "127.0.0.1", port, ca: ours.cert, ...given });
  let received = "";
  socket.on("data", (bytes) => (received += bytes)).on("error", () => {});
  socket.write(text, "latin1");
  await new Promise((closed) => socket.on("close", closed));
  return received;
}

test("a client without a certificate is refused again when it resumes its session", async (t) => {
  const { port } = await serve(t, live<Tls | null>(tlsOf(own)));
  for (const version of ["TLSv1.2", "TLSv1.3"] as const) {
    const refused = await send(port, { maxVersion: version });
    assert.equal(refused.status, 401);
    assert.equal((await send(port, { maxVersion: version, session: refused.session })).status, 401);
    const served = await send(port, { maxVersion: version, cert: own.cert, key: own.key });
    assert.equal(served.status, 200);
    assert.equal(
      (
        await send(port, {
          maxVersion: version,
          cert: own.cert,
          key: own.key,
          session: served.session,
        })
      ).status,
      200,
    );
  }
});

test("no request of a client with a rejected certificate is handled, and its connection is closed", async (t) => {
  const { port, envelopes } = await pair(t, { tls: live(tlsOf(own)) });
  const body = Buffer.from(encodeRequest(1, { header: header(two), requests: [health] })).toString(
    "latin1",
  );
  const post = (more = "") =>
    `POST /v1/epoxy/message HTTP/1.1\r\nhost: localhost\r\n${more}content-length: ${body.length}\r\n\r\n${body}`;
  const upgrade = (protocol: string) =>
    `connection: upgrade\r\nupgrade: ${protocol}\r\n${VERSIONS_HEADER}: 1\r\n`;
  const requests = {
    plain: post(),
    pipelined: post().repeat(3),
    "with Expect": post("expect: something\r\n"),
    "with an unknown upgrade": post(upgrade("h2c")),
    "for a stream": `GET ${STREAM_PATH} HTTP/1.1\r\nhost: localhost\r\n${upgrade(STREAM_PROTOCOL)}\r\n`,
    "for an unknown path": "GET /nothing HTTP/1.1\r\nhost: localhost\r\n\r\n",
    "for a malformed URL": "GET /%zz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n",
  };
  for (const certificate of [{}, await issue(others, here)])
    for (const [what, text] of Object.entries(requests))
      assert.deepEqual(
        (await exchange(port, text, certificate)).match(/HTTP\/1.1 \d+/g),
        ["HTTP/1.1 401"],
        what,
      );
  assert.deepEqual(envelopes, []);
  assert.match(await exchange(port, post("connection: close\r\n"), own), /^HTTP\/1.1 200/);
  assert.equal(envelopes.length, 1);
});

test("an upgrade that the peers' port does not know is ignored there", async (t) => {
  const { port } = await pair(t, { tls: live(tlsOf(own)) });
  const headers = { connection: "upgrade", upgrade: "h2c" };
  assert.equal((await send(port, { headers, cert: own.cert, key: own.key })).status, 404);
});

test("a new certificate applies to the next connection", async (t) => {
  const tls = live<Tls | null>(tlsOf(own, null));
  const { port } = await serve(t, tls);
  assert.equal((await send(port, {})).status, 200);
  tls.set(tlsOf(await issue(others, here), null));
  await assert.rejects(send(port, {}), /certificate/);
  assert.equal((await send(port, { ca: others.cert })).status, 200);
});

test("a new CA applies to the next connection, even if that resumes a session", async (t) => {
  const tls = live<Tls | null>(tlsOf(own));
  const { port } = await serve(t, tls);
  const { status, session } = await send(port, own);
  assert.equal(status, 200);
  tls.set(tlsOf(own, others.cert));
  assert.equal((await send(port, { ...own, session })).status, 401);
  assert.equal((await send(port, await issue(others, here))).status, 200);
});

test("a worker serves its metrics over TLS", async (t) => {
  const { port } = await serve(t, live<Tls | null>(tlsOf(own, null)), buildWorkerApp);
  assert.equal((await send(port, { path: "/metrics" })).status, 200);
});

test("the HTTP options apply with TLS too, whichever protocol the client offers", async (t) => {
  const { port, server } = await serve(t, live<Tls | null>(tlsOf(own, null)));
  assert.deepEqual([server.headersTimeout, server.requestTimeout], [30_000, 30_000]);
  assert.match(
    await exchange(port, "GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n"),
    /must have one Host header/,
  );
  assert.match(
    await exchange(port, "GET /healthz HTTP/1.0\r\n\r\n", { ALPNProtocols: ["http/1.0"] }),
    /^HTTP\/1.1 200/,
  );
});

describe("plain HTTP on a TLS port", () => {
  test("the log and the client name the cause, and a TCP health check is not logged", async (t) => {
    const { port, server, warnings } = await serve(t, live<Tls | null>(tlsOf(own, null)));
    connect(port, "127.0.0.1").end().resume();
    await once(server, "tlsClientError");
    assert.deepEqual(warnings, []);
    const client = createClient({
      endpoints: [`http://127.0.0.1:${port}`],
      maxAttempts: 1,
      timeoutMs: 60_000,
    });
    t.after(() => client.close());
    await assert.rejects(
      client.get("a"),
      /If the server uses TLS, its address must begin with https:/,
    );
    assert.deepEqual(warnings, ["it sent plain HTTP, but this port speaks TLS: use https://"]);
  });

  test("a peer names the cause", async (t) => {
    const { peers, port } = await pair(t, { tls: live(tlsOf(own)), peers: { clock: steadyClock } });
    peers.setAddresses(new Map([[two, `http://127.0.0.1:${port}`]]));
    await assert.rejects(
      peers.request(two, health, options),
      /if that port uses TLS, its URL must begin with https:/,
    );
  });
});

describe("the settings say what is wrong with a certificate", async () => {
  const files = (change: Record<string, string> = {}): Record<string, string> => ({
    cert: own.cert,
    key: own.key,
    ca: ours.cert,
    ...change,
  });
  const load = (given: Record<string, string>, more: Record<string, string> = {}) => {
    const flags = { peerTlsCert: "cert", peerTlsKey: "key", peerTlsCa: "ca", ...more };
    const readFile = (path: string) => {
      if (given[path] === undefined) throw Object.assign(new Error(), { errno: -2 });
      return Buffer.from(given[path]);
    };
    try {
      return loadSettings({ flags, environment: {}, readFile }).warnings.join();
    } catch (error) {
      return (error as ConfigError).problems.join();
    }
  };
  const issued = async (...given: Parameters<typeof issue>) => {
    const { cert, key } = await issue(...given);
    return files({ cert, key });
  };
  const cases: [string, Record<string, string>, RegExp, Record<string, string>?][] = [
    ["nothing", files(), /^$/],
    [
      "expired",
      await issued(ours, here, { fromMs: Date.now() - 9 * dayMs, days: 8 }),
      /^the certificate of peer-tls-cert cert has expired on \d{4}-\d\d-\d\d: renew it$/,
    ],
    [
      "not valid yet",
      await issued(ours, here, { fromMs: Date.now() + 9 * dayMs }),
      /is not valid before .*: check the clock/,
    ],
    [
      "another name",
      await issued(ours, ["far.example"]),
      /is for DNS:far.example, and not for 127.0.0.1: renew it with this name, or change the URL$/,
    ],
    [
      "the key of another one",
      files({ key: (await issue(ours, here)).key }),
      /^peer-tls-key key: the key does not fit the certificate/,
    ],
    [
      "no certificate",
      files({ cert: own.key }),
      /^peer-tls-cert cert: it has no certificate in PEM form/,
    ],
    ["no key", files({ key: own.cert }), /^peer-tls-key key: it has no private key in PEM form/],
    ["no file", { cert: own.cert, ca: ours.cert }, /^peer-tls-key key: no such file/],
    [
      "no key given",
      files(),
      /^api-tls-cert and api-tls-key belong together: set both$/,
      { apiTlsCert: "cert" },
    ],
    [
      "a URL without it",
      files(),
      /^peer-url begins with http:\/\/, but the port speaks TLS/,
      { peerUrl: "http://127.0.0.1:7111" },
    ],
  ];
  test("the example of SECURITY.md has no problem", () => {
    const example = JSON.parse(
      blocksOf("SECURITY.md").find(({ text }) => text.includes("TlsCa"))?.text ?? "",
    );
    const contents: Record<string, string> = {
      "c.json": JSON.stringify(example),
      [example.peerTlsCa]: ours.cert,
    };
    for (const name of ["api", "peer"])
      Object.assign(contents, { [`${name}.pem`]: own.cert, [`${name}.key`]: own.key });
    const settings = loadSettings({
      flags: { config: "c.json" },
      environment: {},
      readFile: (path) => Buffer.from(contents[path] ?? ""),
    });
    assert.deepEqual(
      [settings.warnings, settings.apiUrl, settings.peerUrl],
      [[], "https://127.0.0.1:7110", "https://127.0.0.1:7111"],
    );
    assert.deepEqual(
      [settings.apiTls?.ca, settings.peerTls?.ca, settings.files.length],
      [null, ours.cert, 6],
    );
  });
  for (const [what, given, message, more] of cases)
    test(what, () => assert.match(load(given, more), message));
});
