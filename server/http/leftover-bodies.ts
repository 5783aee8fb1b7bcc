/** Drains the rest of a body that a client is still sending after the response. */
import type { IncomingMessage } from "node:http";
import type { FastifyInstance } from "fastify";
import { fixedLimits } from "../../protocol/limits.ts";

const DRAIN_MS = 10_000;
const DRAIN_BYTES_MAX = 4 * fixedLimits.peerMessageBytesMax;

export type DrainBounds = { readonly ms: number; readonly bytesMax: number };

/**
 * A request may be refused before its whole body has arrived. Closing the connection while the
 * client is still writing would reset it and lose the response. So the server reads and discards
 * the rest of the body, within bounds, and the connection stays usable.
 */
export function addBodyDrain(
  app: FastifyInstance,
  bounds: DrainBounds = { ms: DRAIN_MS, bytesMax: DRAIN_BYTES_MAX },
): void {
  app.addHook("onSend", (request, reply, payload, done) => {
    // Fastify tells the client to close the connection after every body that it has refused.
    if (reply.statusCode >= 400) reply.removeHeader("connection");
    // An injected request has no connection, and its `complete` is never false.
    if (request.raw.complete === false) process.nextTick(drainRest, request.raw, bounds);
    done(null, payload);
  });
}

/**
 * Bytes that came with the headers have been read by now. When they are the whole body nothing is
 * left to wait for: Node drops them.
 */
function drainRest(body: IncomingMessage, bounds: DrainBounds): void {
  if (!body.complete && Number(body.headers["content-length"]) !== body.readableLength)
    drain(body, bounds);
}

function drain(body: IncomingMessage, { ms, bytesMax }: DrainBounds): void {
  let bytes = 0;
  const disconnect = () => body.socket.destroy();
  const timer = setTimeout(disconnect, ms).unref();
  body.on("data", (chunk: Buffer) => {
    bytes += chunk.length;
    if (bytes > bytesMax) disconnect();
  });
  for (const ending of ["end", "close", "error"]) body.once(ending, () => clearTimeout(timer));
  body.resume();
}
