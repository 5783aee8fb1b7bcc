/** A TCP relay to a loopback port, with which a test drops, delays or cuts traffic. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export type RelayOptions = {
  /** Listens on this Unix socket instead of a free port. */
  readonly path?: string;
  /** Sees each chunk from a client, and may pause the client. Returning false drops the chunk. */
  readonly onRequest?: (chunk: Buffer, client: Socket) => unknown;
  /** Sees each chunk from the target. Returning false drops the chunk. */
  readonly onResponse?: (chunk: Buffer) => unknown;
  /**
   * Replaces the forwarding of chunks, for a proxy that parses the protocol. It must also close
   * each socket after the other. `onRequest`, `onResponse` and `stall` then have no effect.
   */
  readonly link?: (client: Socket, upstream: Socket) => void;
};

/**
 * @param target the port, or a function that chooses it for each connection. `null` refuses the
 *   connection
 */
export async function startTcpRelay(
  target: number | (() => number | null),
  { path, onRequest, onResponse, link }: RelayOptions = {},
) {
  const sockets = new Set<Socket>();
  let stalled = new Set<Socket>();
  const forward = (from: Socket, to: Socket, onChunk: RelayOptions["onRequest"]) => {
    from.on("data", (chunk: Buffer) => {
      if (!stalled.has(from) && onChunk?.(chunk, from) !== false) to.write(chunk);
    });
    from.on("close", () => to.destroySoon());
  };
  const server = createServer((client) => {
    const port = typeof target === "number" ? target : target();
    if (port === null) return void client.destroy();
    const upstream = connect(port, "127.0.0.1");
    for (const socket of [client, upstream]) {
      sockets.add(socket);
      socket.on("error", () => {}).on("close", () => sockets.delete(socket));
    }
    if (link !== undefined) return link(client, upstream);
    forward(client, upstream, onRequest);
    forward(upstream, client, onResponse);
  });
  await once(
    server.listen(path === undefined ? { host: "127.0.0.1", port: 0 } : { path }),
    "listening",
  );
  const cut = () => {
    for (const socket of sockets) socket.destroy();
  };
  const { port } = server.address() as AddressInfo;
  return {
    /** A relay on a Unix socket has none. */
    port,
    address: path ?? `127.0.0.1:${port}`,
    /** Closes the open connections. */
    cut,
    /** The open connections stay open, but drop all further data. New connections work. */
    stall() {
      stalled = new Set(sockets);
    },
    async stop() {
      cut();
      await new Promise((resolve) => server.close(resolve));
    },
  };
}
