/** Graceful shutdown of a server that still has client connections. */
import { Server } from "node:net";
import type { FastifyInstance } from "fastify";
import type { Clock } from "../../proposals/ports.ts";
import { within } from "../../proposals/timers.ts";

/**
 * A request that arrives within this time of the shutdown is still served, with
 * `Connection: close`.
 */
const QUIET_MS = 500;
const POLL_MS = 50;
/** Time to send the error responses of aborted requests. */
const FINAL_RESPONSES_MS = 500;
/** Time for Fastify's own hooks after every connection is closed. */
const LAST_MS = 1_000;

/**
 * Adds `Connection: close` to every response while the server drains, and once it has stopped
 * listening.
 */
export function addConnectionClose(
  app: FastifyInstance,
  isDraining: () => boolean = () => false,
): void {
  app.addHook("onSend", (_request, reply, payload, done) => {
    if ((!app.server.listening || isDraining()) && !reply.raw.headersSent)
      reply.raw.setHeader("connection", "close");
    done(null, payload);
  });
}

/**
 * Drains the connections. If one is closed with a request in flight, the client cannot know whether
 * the request was executed. HTTP/1.1 cannot rule that out, but a response can tell the client to
 * close the connection itself. So the server stops listening, and each open connection gets one
 * last response. Idle connections are closed after QUIET_MS, and all others after `ms`.
 *
 * @param abortRequests called FINAL_RESPONSES_MS before the deadline if clients still wait, to make
 *   the requests in flight fail
 */
export async function closeGracefully(
  app: FastifyInstance,
  clock: Pick<Clock, "monotonicMs" | "after" | "sleep">,
  ms: number,
  abortRequests: () => void = () => {},
): Promise<void> {
  const startMs = clock.monotonicMs();
  const cancelAbort = clock.after(ms - FINAL_RESPONSES_MS, abortRequests);
  const isEmpty = new AbortController();
  // The close() of an HTTP server would also close the idle connections at once, so this calls that
  // of its base class.
  Server.prototype.close.call(app.server, () => isEmpty.abort());
  await clock.sleep(Math.min(QUIET_MS, ms), isEmpty.signal);
  const closing = app.close();
  while (!isEmpty.signal.aborted && clock.monotonicMs() - startMs < ms) {
    app.server.closeIdleConnections();
    await clock.sleep(POLL_MS, isEmpty.signal);
  }
  cancelAbort();
  app.server.closeAllConnections();
  await within(clock, LAST_MS, closing);
}
