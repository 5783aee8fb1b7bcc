/** Streams that are opened or used wrongly, and a sender that never stops. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { request as httpRequest, type IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { describe, test } from "node:test";
import { pino } from "pino";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Epoch, ReplicaId } from "../../protocol/types.ts";
import { encodeRequest, LATEST_VERSION } from "../../protocol/wire/versioned.ts";
import { signPeerRequest, streamKey } from "../../server/access/peer-signatures.ts";
import { Secret } from "../../server/access/secret.ts";
import { type Frame, openFrames, REQUEST } from "../../server/peers/frames.ts";
import { STREAM_PATH, STREAM_PROTOCOL } from "../../server/peers/paths.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { until } from "../support/steady-cluster.ts";
import { header, pair, replyEnvelope, secret, two } from "./peer-pair.ts";

const small: PeerRequest = { kind: "freeze", epoch: 1 as Epoch };

/** A manual implementation of the sender's side. */
async function rawStream(port: number, secrets: readonly Secret[], signed = opening(secrets)) {
  const outgoing = httpRequest({
    port,
    host: "127.0.0.1",
    method: "POST",
    path: STREAM_PATH,
    headers: signed,
  }).end();
  const [response, socket] = await Promise.race([
    once(outgoing, "upgrade") as Promise<[IncomingMessage, Socket]>,
    once(outgoing, "response") as Promise<[IncomingMessage]>,
  ]);
  if (socket === undefined) return { status: response.statusCode, signed };
  const frames: Frame[] = [];
  const [first] = secrets;
  const nonce = `${response.headers["epoxy-nonce"]}`;
  const key =
    first === undefined
      ? null
      : streamKey(first, signed["epoxy-signature"] as string, nonce, LATEST_VERSION);
  const onFrame = (frame: Frame) => void frames.push(frame);
  const { send } = openFrames({
    socket,
    key,
    contentBytesMax: 1_000_000,
    onFrame,
    onProtocolError: () => {},
  });
  return {
    status: response.statusCode,
    signed,
    socket,
    send,
    frames,
    closed: once(socket, "close"),
  };
}

const message = Buffer.concat([
  Buffer.from("\n"),
  encodeRequest(LATEST_VERSION, { header: header(two), requests: [small] }),
]);

function opening(secrets: readonly Secret[]): Record<string, string> {
  const sender = header(two);
  return {
    connection: "upgrade",
    upgrade: STREAM_PROTOCOL,
    "epoxy-versions": "2,99",
    ...signPeerRequest({
      secrets,
      path: STREAM_PATH,
      sender,
      wallMs: Date.now(),
      body: new Uint8Array(),
    }),
  };
}

describe("a stream is refused", () => {
  const cases: {
    name: string;
    headers: (good: Record<string, string>) => Record<string, string>;
    status: number;
  }[] = [
    { name: "without a signature", headers: () => opening([]), status: 401 },
    {
      name: "with another secret",
      headers: () => opening([new Secret("o".repeat(32))]),
      status: 401,
    },
    {
      name: "with the signature of a message",
      headers: (good) => ({ ...good, "epoxy-body-sha256": "0".repeat(64) }),
      status: 401,
    },
    {
      name: "without a common version",
      headers: (good) => ({ ...good, "epoxy-versions": "99" }),
      status: 404,
    },
  ];
  for (const { name, headers, status } of cases) {
    test(name, async (t) => {
      const { port } = await pair(t, { app: { secrets: [secret] } });
      assert.equal((await rawStream(port, [secret], headers(opening([secret])))).status, status);
    });
  }

  test("when its handshake is replayed", async (t) => {
    const { port } = await pair(t, { app: { secrets: [secret] } });
    const { signed, socket, status } = await rawStream(port, [secret]);
    assert.equal(status, 101);
    assert.equal((await rawStream(port, [secret], signed)).status, 403);
    socket?.destroy();
  });
});

describe("a stream is closed, with a line in the log", () => {
  type Open = Required<Awaited<ReturnType<typeof rawStream>>>;
  const cases: { name: string; send: (stream: Open, recorded: Buffer) => void; says: RegExp }[] = [
    {
      name: "for a recorded frame of another stream",
      send: ({ socket }, recorded) => socket.write(recorded),
      says: /signature/,
    },
    {
      name: "for a frame that comes twice",
      send: ({ send }) => send(REQUEST, 1, [message]),
      says: /twice/,
    },
    {
      name: "for a frame that is left out",
      send: ({ send }) => send(REQUEST, 3, [message]),
      says: /not at all/,
    },
    {
      name: "for a frame that is too long",
      send: ({ socket }) => socket.write(Buffer.alloc(12, 0xff)),
      says: /too long/,
    },
    {
      name: "for bytes that are no frame",
      send: ({ socket }) => socket.write("GET / HTTP/1.1\r\n\r\n"),
      says: /too long/,
    },
  ];
  for (const { name, send, says } of cases) {
    test(name, async (t) => {
      const lines: string[] = [];
      const log = pino({ level: "warn" }, { write: (line: string) => void lines.push(line) });
      const { port, envelopes } = await pair(t, { app: { secrets: [secret], log } });
      const sent: Buffer[] = [];
      for (const isFirst of [true, false]) {
        const stream = (await rawStream(port, [secret])) as Open;
        const { write } = stream.socket;
        stream.socket.write = function (this: Socket, ...given: Parameters<typeof write>) {
          sent.push(given[0] as unknown as Buffer);
          return write.apply(this, given);
        } as typeof write;
        stream.send(REQUEST, 1, [message]);
        await until("it gets a response", () => stream.frames.length === 1);
        if (isFirst) stream.socket.destroy();
        else {
          send(stream, sent[0] as Buffer);
          await stream.closed;
        }
      }
      assert.equal(envelopes.length, 2);
      assert.equal(lines.length, 1);
      assert.match(lines[0] as string, says);
    });
  }
});

test("a message of another sender than the signed one is refused, and the next gets a response", async (t) => {
  const { port } = await pair(t, { app: { secrets: [secret] } });
  const { send, frames, socket } = (await rawStream(port, [secret])) as Required<
    Awaited<ReturnType<typeof rawStream>>
  >;
  const other = encodeRequest(LATEST_VERSION, {
    header: { ...header(two), from: 3 as ReplicaId },
    requests: [small],
  });
  send(REQUEST, 1, [Buffer.from("\n"), other]);
  send(REQUEST, 2, [Buffer.from("no message")]);
  send(REQUEST, 3, [message]);
  await until("all get responses", () => frames.length === 3);
  assert.deepEqual(
    new Map(frames.map(({ number, kind }) => [number, kind])),
    new Map([
      [1, 403],
      [2, 400],
      [3, 200],
    ]),
  );
  socket.destroy();
});

test("backpressure stops a sender that never stops", async (t) => {
  let handled = 0;
  const ends: (() => void)[] = [];
  const handle = () => {
    handled++;
    return new Promise<ReturnType<typeof replyEnvelope>>((resolve) =>
      ends.push(() => resolve(replyEnvelope([{ kind: "ok" }]))),
    );
  };
  const { port } = await pair(t, { handle });
  const { send, frames, socket } = (await rawStream(port, [])) as Required<
    Awaited<ReturnType<typeof rawStream>>
  >;
  const long = Buffer.concat([Buffer.alloc(60_000, ","), message]);
  for (let i = 1; i <= 500; i++) send(REQUEST, i, [long]);
  await until("as many as may be in flight", () => handled >= fixedLimits.streamMessagesMax);
  await steadyClock.sleep(100);
  // What had been read already comes too.
  assert.ok(handled < fixedLimits.streamMessagesMax + 10, `${handled}`);
  await until("all get responses in the end", () => {
    for (const end of ends.splice(0)) end();
    return frames.length === 500;
  });
  socket.destroy();
});

test("upgrades to other protocols are ignored, as HTTP requires", async (t) => {
  const { port, envelopes } = await pair(t);
  const body = encodeRequest(LATEST_VERSION, { header: header(two), requests: [small] });
  const path = "/v2/epoxy/message";
  for (let i = 0; i < 2; i++) {
    const headers = {
      connection: "Upgrade, HTTP2-Settings",
      upgrade: "h2c",
      "content-type": "application/octet-stream",
    };
    const outgoing = httpRequest({ port, host: "127.0.0.1", method: "POST", path, headers });
    outgoing.write(body.subarray(0, 10));
    setTimeout(() => outgoing.end(body.subarray(10)), 20 * i);
    const [response] = (await once(outgoing, "response")) as [IncomingMessage];
    assert.equal(response.statusCode, 200);
    response.resume();
  }
  assert.equal(envelopes.length, 2);
});
