/** How much an unauthenticated sender can make the peer port buffer. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import { encodeRequest, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { signPeerRequest } from "../../server/access/peer-signatures.ts";
import { Secret } from "../../server/access/secret.ts";
import { PEER_CONTENT_TYPE, peerPath } from "../../server/peers/paths.ts";
import { until } from "../support/steady-cluster.ts";
import { header, health, pair, secret, two } from "./peer-pair.ts";

const path = peerPath(LATEST_VERSION);
const body = Buffer.from(
  encodeRequest(LATEST_VERSION, { header: header(two), requests: [health] }),
);
const signedBy = (by: Secret) =>
  signPeerRequest({ secrets: [by], path, sender: header(two), wallMs: Date.now(), body });
/** As version 0.1.0 signs. */
function asBefore({
  "epoxy-body-sha256": _,
  ...headers
}: Record<string, string>): Record<string, string> {
  return headers;
}

/**
 * Begins messages of the greatest length, and never ends them. Call it before `pair`: a server that
 * closes waits for its requests.
 */
function strangerOf(t: TestContext) {
  const sockets: Socket[] = [];
  t.after(() => {
    for (const socket of sockets) socket.destroy();
  });
  return (port: number, headers: Record<string, string>): Socket => {
    const socket = connect(port, "127.0.0.1");
    sockets.push(socket);
    const all = {
      host: "x",
      "content-type": PEER_CONTENT_TYPE,
      "content-length": fixedLimits.peerMessageBytesMax,
      ...headers,
    };
    const lines = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    socket.write(`POST ${path} HTTP/1.1\r\n${lines.join("")}\r\n`);
    return socket;
  };
}

async function statusOf(socket: Socket): Promise<number> {
  const [response] = await once(socket, "data");
  return Number(/^HTTP\/1\.1 (\d+)/.exec(String(response))?.[1]);
}

test("an invalid signature is refused before the body has arrived", async (t) => {
  const begin = strangerOf(t);
  const { port } = await pair(t, { app: { secrets: [secret] } });
  const stranger = signedBy(new Secret("x".repeat(32)));
  assert.equal(await statusOf(begin(port, stranger)), 401);
});

test("messages signed as by version 0.1.0 are accepted, under one shared size limit", async (t) => {
  const begin = strangerOf(t);
  const { app, port, envelopes } = await pair(t, { app: { secrets: [secret] } });
  const whole = async (headers: Record<string, string>) => {
    const sent = {
      method: "POST",
      headers: { "content-type": PEER_CONTENT_TYPE, ...headers },
      body,
    } as const;
    return (await fetch(`http://127.0.0.1:${port}${path}`, sent)).status;
  };
  assert.equal(await whole(asBefore(signedBy(secret))), 200);
  assert.equal(await whole(asBefore(signedBy(new Secret("x".repeat(32))))), 401);

  const unended = asBefore(signedBy(new Secret("x".repeat(32))));
  const most = fixedLimits.unprovenBytesMax / fixedLimits.peerMessageBytesMax;
  let arrived = 0;
  app.server.on("request", () => arrived++);
  const strangers = Array.from({ length: most }, () => begin(port, unended));
  await until("all have arrived", () => arrived === most);
  await until(
    "the bound is reached",
    async () => (await whole(asBefore(signedBy(secret)))) === 503,
  );
  assert.equal(await statusOf(begin(port, unended)), 503);
  assert.equal(await whole(signedBy(secret)), 200, "a peer that sends the hash is not bounded");

  strangers[0]?.destroy();
  await until(
    "there is capacity again",
    async () => (await whole(asBefore(signedBy(secret)))) === 200,
  );
  assert.ok(envelopes.length >= 3);
});
