/**
 * A TCP proxy in front of a real PostgreSQL, without TLS. It frames the protocol's messages, so
 * that a fault hits one chosen request.
 */
import type { Socket } from "node:net";
import { startTcpRelay } from "./tcp-relay.ts";

export type PostgresProxy = {
  readonly port: number;
  /** The same URL with the proxy's port. */
  through(url: string): string;
  /** Sends new connections to another port, as a virtual IP address does after a failover. */
  retarget(port: number): void;
  /** Closes all connections, except the server's side of one with a held request. */
  cut(): void;
  /** Cuts, and closes each new connection until `heal`. */
  partition(): void;
  /** Forwards nothing until `heal`, not even on new connections. Nothing is lost. */
  silence(): void;
  heal(): void;
  /**
   * Holds back the next request that matches, and all that follow it on its connection. Resolves
   * when the request has arrived whole.
   */
  holdRequest(pattern: RegExp): Promise<HeldRequest>;
  /**
   * Discards the response to the next request that matches, and all later ones on its connection.
   * Resolves when the server has responded.
   */
  loseResponse(pattern: RegExp): Promise<void>;
  /**
   * Translates the severity ERROR, as a server with a Czech `lc_messages` does. Few machines have
   * the locale for a real one.
   */
  translateErrors(): void;
  stop(): Promise<void>;
};

export type HeldRequest = {
  /**
   * Forwards the request, even if the client has disconnected. Resolves when the server has
   * responded, or has closed the connection.
   */
  deliver(): Promise<void>;
  /** Closes the connection without forwarding the request. */
  drop(): void;
};

type Trap = { readonly pattern: RegExp; spring(connection: Connection): void };
type Connection = {
  readonly client: Socket;
  readonly server: Socket;
  held: Buffer[] | null;
  losesResponses: boolean;
  /** The number of requests that the server has received and not finished. */
  inFlight: number;
  onRequestEnd(): void;
  onIdle(): void;
};

/**
 * Sync ends a request of the extended protocol, and Query is a whole request. The server ends each
 * response with ReadyForQuery.
 */
const requestEnds = [..."SQ"].map((type) => type.charCodeAt(0));
const readyForQuery = "Z".charCodeAt(0);
/** The codes of SSLRequest and GSSENCRequest. */
const encryptionRequests = [80877103, 80877104];

export async function startPostgresProxy(firstTarget: number): Promise<PostgresProxy> {
  const connections = new Set<Connection>();
  const traps: Trap[] = [];
  let target = firstTarget;
  let isPartitioned = false;
  let isSilent = false;
  let isTranslating = false;
  const { port, stop } = await startTcpRelay(() => (isPartitioned ? null : target), {
    link(client, server) {
      const connection = relay(client, server, traps, () => isTranslating);
      connections.add(connection);
      if (isSilent) client.pause();
      server.once("close", () => connections.delete(connection));
    },
  });
  const cut = () => {
    for (const { client } of connections) client.destroy();
  };
  return {
    port,
    through: (url) => Object.assign(new URL(url), { port }).href,
    retarget(to) {
      target = to;
    },
    cut,
    partition() {
      isPartitioned = true;
      cut();
    },
    silence() {
      isSilent = true;
      for (const { client, server } of connections)
        for (const socket of [client, server]) socket.pause();
    },
    heal() {
      isPartitioned = false;
      isSilent = false;
      for (const { client, server } of connections)
        for (const socket of [client, server]) socket.resume();
    },
    holdRequest: (pattern) =>
      new Promise((resolve) =>
        traps.push({ pattern, spring: (connection) => hold(connection, resolve) }),
      ),
    loseResponse: (pattern) =>
      new Promise((onIdle) =>
        traps.push({
          pattern,
          spring: (connection) => Object.assign(connection, { losesResponses: true, onIdle }),
        }),
      ),
    translateErrors() {
      isTranslating = true;
    },
    stop,
  };
}

function hold(connection: Connection, onHeld: (request: HeldRequest) => void): void {
  const { client, server } = connection;
  const held: Buffer[] = [];
  connection.held = held;
  const deliver = () =>
    new Promise<void>((resolve) => {
      if (server.destroyed) return resolve();
      server.once("close", () => resolve());
      connection.held = null;
      connection.onIdle = () => {
        if (client.destroyed) server.destroy();
        resolve();
      };
      for (const message of held) forward(connection, message);
    });
  connection.onRequestEnd = () => onHeld({ deliver, drop: () => void server.destroy() });
}

function forward(connection: Connection, message: Buffer): void {
  if (requestEnds.includes(message[0] as number)) connection.inFlight++;
  connection.server.write(message);
}

function relay(
  client: Socket,
  server: Socket,
  traps: Trap[],
  isTranslating: () => boolean,
): Connection {
  // The startup message is the first request.
  const connection: Connection = {
    client,
    server,
    held: null,
    losesResponses: false,
    inFlight: 1,
    onRequestEnd() {},
    onIdle() {},
  };
  for (const socket of [client, server]) socket.setNoDelay();
  client.once("close", () => connection.held === null && server.destroy());
  server.once("close", () => client.destroySoon());
  let hasStarted = false;
  const onRequest = (message: Buffer) => {
    if (!hasStarted) {
      if (encryptionRequests.includes(message.readInt32BE(4))) return void client.write("N");
      hasStarted = true;
      return void server.write(message);
    }
    if (connection.held === null) {
      const at = traps.findIndex(({ pattern }) => pattern.test(message.toString("latin1")));
      if (at !== -1) traps.splice(at, 1)[0]?.spring(connection);
    }
    if (connection.held === null) return forward(connection, message);
    connection.held.push(message);
    if (requestEnds.includes(message[0] as number)) connection.onRequestEnd();
  };
  const onResponse = (message: Buffer) => {
    // The severity is the first field of an ErrorResponse.
    if (isTranslating() && /^E.{4}SERROR/s.test(message.toString("latin1", 0, 11)))
      message.write("CHYBA", 6);
    if (!connection.losesResponses) client.write(message);
    if (message[0] === readyForQuery && --connection.inFlight === 0) connection.onIdle();
  };
  readMessages(client, server, () => hasStarted, onRequest);
  readMessages(server, client, () => true, onResponse);
  return connection;
}

/** A message is a type byte, which startup messages lack, and a length that includes itself. */
function readMessages(
  from: Socket,
  to: Socket,
  hasType: () => boolean,
  onMessage: (message: Buffer) => void,
): void {
  let rest: Buffer = Buffer.alloc(0);
  from.on("data", (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    to.cork();
    for (;;) {
      const start = hasType() ? 1 : 0;
      if (rest.length < start + 4) break;
      const end = start + rest.readInt32BE(start);
      if (rest.length < end) break;
      onMessage(rest.subarray(0, end));
      rest = rest.subarray(end);
    }
    to.uncork();
  });
}
