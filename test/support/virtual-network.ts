/**
 * HTTP on the virtual clock: Node's own client and server talk over in-memory connections. No real
 * socket is opened.
 */
import {
  type ClientRequest,
  type IncomingMessage,
  type RequestOptions,
  request,
  type Server,
} from "node:http";
import { Duplex } from "node:stream";
import { createConnection } from "../faults/stack/sim/socket.ts";
import { virtualClock } from "./virtual-clock.ts";

export type Host = {
  readonly url: string;
  /** While false, new connections are refused. */
  isListening: boolean;
  /** While true, requests are neither read nor refused, as behind a network partition. */
  isPaused: boolean;
  resetConnections(): void;
};
type Ending = { after(run: () => unknown): void };

const PAUSE_POLL_MS = 100;
const schedule = { nowMs: virtualClock.monotonicMs, after: virtualClock.after };
const connectors = new Map<string, () => Duplex | null>();
let hostsMade = 0;

/**
 * Gives a server an address until the test ends. A server may have several, each with its own
 * faults.
 */
export function listen(t: Ending, server: Server, oneWayMs = 1): Host {
  const name = `host-${++hostsMade}.test`;
  const sockets = new Set<Duplex>();
  const host: Host = {
    url: `http://${name}`,
    isListening: true,
    isPaused: false,
    resetConnections() {
      for (const socket of sockets) socket.destroy();
    },
  };
  connectors.set(name, () => {
    if (!host.isListening) return null;
    const ends = createConnection(
      { schedule },
      { oneWayMs, serverPausedMs: () => (host.isPaused ? PAUSE_POLL_MS : 0) },
    );
    sockets.add(ends.server.once("close", () => sockets.delete(ends.server)));
    server.emit("connection", ends.server);
    return ends.client;
  });
  t.after(() => {
    connectors.delete(name);
    host.isPaused = false;
    host.resetConnections();
  });
  return host;
}

/** null: the connection is refused. */
export const connectTo = (hostName: string): Duplex | null => connectors.get(hostName)?.() ?? null;

/** As `http.request`. */
function virtualRequest(
  url: string,
  options: RequestOptions,
  respond: (response: IncomingMessage) => void,
): ClientRequest {
  const refused = () =>
    new Duplex({
      read() {},
      write: (_chunk, _encoding, done) => done(new Error("connection refused")),
    });
  return request(
    url,
    { ...options, createConnection: () => connectTo(new URL(url).host) ?? refused() },
    respond,
  );
}

/** For helpers that work on either network. */
export const virtualNetwork = {
  listen: async (t: Ending, server: Server) => listen(t, server).url,
  request: virtualRequest,
};
