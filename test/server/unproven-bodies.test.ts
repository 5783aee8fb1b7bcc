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
import { header, health, pair, secret, two } from "./peer-pair.ts";

const path = peerPath(LATEST_VERSION);
const body = Buffer.from(
  encodeRequest(LATEST_VERSION, { header: header(two), requests: [health] }),
);
const signedBy = (by: Secret) =>
  signPeerRequest({ secrets: [by], path, sender: header(two), wallMs: Date.now(), body });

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

test("a message without the hash of its body is refused before the body has arrived", async (t) => {
  const begin = strangerOf(t);
  const { port } = await pair(t, { app: { secrets: [secret] } });
  const { "epoxy-body-sha256": _, ...headers } = signedBy(secret);
  assert.equal(await statusOf(begin(port, headers)), 401);
});
