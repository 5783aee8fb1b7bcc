/** The streams between datacenters through the relay of their links (proxy.ts). */
import { type IncomingMessage, request } from "node:http";
import type { Socket } from "node:net";
import { type Duplex, PassThrough } from "node:stream";
import { fixedLimits } from "../../../protocol/limits.ts";
import { decodeRequest, LATEST_VERSION } from "../../../protocol/wire/versioned.ts";
import { openFrames, REQUEST } from "../../../server/peers/frames.ts";

/**
 * What happens to bytes between two datacenters. pass: they are delivered, after any bandwidth
 * limit.
 */
export type Delivery = "pass" | "lost" | "cut";
export type Carry = (from: number, to: number, bytes: number, sender: Duplex) => Promise<Delivery>;
/** `ports`: of the servers of the datacenter, in the order in which they are tried. */
type Target = {
  readonly to: number;
  readonly ports: readonly number[];
  readonly datacenterOf: (replica: number) => number;
  readonly deliver: Carry;
  readonly onMessage: (body: Buffer) => void;
};

/**
 * Nothing was sent in that case, so another server can be tried without duplicating the message.
 */
export function isRefused(error: NodeJS.ErrnoException): boolean {
  return error.code === "ECONNREFUSED";
}

/**
 * TCP does not lose individual bytes, so after the first loss the connection stalls until the
 * sender times out.
 */
export function relayStream(
  incoming: IncomingMessage,
  near: Duplex,
  { to, ports: [port, ...others], datacenterOf, deliver, onMessage }: Target,
): void {
  const { method = "POST", url = "/", headers } = incoming;
  const outgoing = request({ host: "127.0.0.1", port, method, path: url, headers });
  let from = 0;
  const end = () => {
    near.destroy();
    outgoing.destroy();
  };
  for (const event of ["error", "close"]) near.on(event, end);
  outgoing.on("error", (error) => {
    if (isRefused(error) && others.length > 0 && !near.destroyed)
      relayStream(incoming, near, { to, ports: others, datacenterOf, deliver, onMessage });
    else end();
  });
  outgoing.once("response", end);
  outgoing.once("upgrade", (response: IncomingMessage, far: Socket) => {
    for (const event of ["error", "close"]) far.on(event, end);
    near.on("close", () => far.destroy());
    const lines = Object.entries(response.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    near.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("")}\r\n`);
    const pass = (source: Duplex, target: Duplex, ends: () => readonly [number, number]) => {
      let before = Promise.resolve();
      let isStill = false;
      // The sockets of an HTTP server stay half open, so the streams of a killed sender would never
      // be closed.
      source.once("end", () => void before.then(end));
      source.on("data", (chunk: Buffer) => {
        if (source === near && from === 0) from = datacenterOf(senderOf(chunk));
        before = before.then(async () => {
          const delivery = isStill ? "lost" : await deliver(...ends(), chunk.length, near);
          if (delivery === "cut") end();
          else if (delivery === "lost") isStill = true;
          else target.write(chunk);
        });
      });
    };
    copyMessages(near, onMessage);
    pass(near, far, () => [from, to]);
    pass(far, near, () => [to, from]);
  });
  outgoing.end();
}

/**
 * Reads a copy of the stream. The relay lacks the key of a signed stream, so it finds no messages
 * in one.
 */
function copyMessages(near: Duplex, onMessage: Target["onMessage"]): void {
  const copy = new PassThrough();
  near.on("data", (chunk: Buffer) => void (copy.destroyed || copy.write(chunk)));
  openFrames({
    socket: copy,
    key: null,
    contentBytesMax: fixedLimits.peerMessageBytesMax,
    onFrame: ({ kind, content }) =>
      void (kind === REQUEST && onMessage(content.subarray(content.indexOf("\n") + 1))),
    onProtocolError() {},
  });
}

/**
 * Returns 0 if no message begins here. The first chunk begins one, because the sender waits for the
 * handshake's response.
 */
function senderOf(chunk: Buffer): number {
  try {
    const content = chunk.subarray(12, 12 + chunk.readUInt32BE(0));
    return decodeRequest(LATEST_VERSION, content.subarray(content.indexOf("\n") + 1)).header.from;
  } catch {
    return 0;
  }
}
