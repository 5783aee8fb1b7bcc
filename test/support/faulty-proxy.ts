/** An HTTP proxy in front of a real server. The test chooses a fault for each request. */
import { once } from "node:events";
import {
  type ClientRequest,
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type RequestOptions,
  type Server,
  type ServerResponse,
} from "node:http";
import type { AddressInfo } from "node:net";

/**
 * `hold`: the request is never forwarded. `loseResponse`: the server handles the request, and then
 * the connection breaks. `cutResponse`: it breaks in the middle of the body. A number: the proxy
 * itself responds with this status.
 */
export type Fault = "none" | "hold" | "loseResponse" | "cutResponse" | number;
export type FaultyProxy = {
  /** It ends with the prefix. */
  readonly url: string;
  /** Every request so far, as `METHOD /path?query` without the prefix. */
  readonly seen: string[];
  /** The requested paths outside the prefix, which got a 404. */
  readonly strayPaths: string[];
  readonly idempotencyKeys: Set<unknown>;
  fault: (request: string) => Fault;
  /** Gives the path and query that the server receives. */
  rewrite: (path: string) => string;
  /** Runs after the server has responded, and delays the response until it resolves. */
  beforeResponse: (request: string) => unknown;
  /** The number of open event streams. */
  streams(): number;
  cutStreams(): void;
};

type Ending = { after(run: () => unknown): void };
type Network = {
  /** @returns the server's URL */
  listen(t: Ending, server: Server): Promise<string>;
  request(
    url: string,
    options: RequestOptions,
    respond: (response: IncomingMessage) => void,
  ): ClientRequest;
};

const loopback: Network = {
  async listen(t, server) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close().closeAllConnections());
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  },
  request: (url, options, respond) => httpRequest(url, { ...options, agent: false }, respond),
};

type Options = {
  readonly network?: Network;
  /** The path below which the proxy serves the API, such as `/epoxy`. */
  readonly prefix?: string;
  /** Sees each request before it is forwarded. */
  readonly onRequest?: (request: IncomingMessage) => void;
};

export async function startFaultyProxy(
  t: Ending,
  to: string,
  { network = loopback, prefix = "", onRequest }: Options = {},
): Promise<FaultyProxy> {
  const streams = new Set<ServerResponse>();
  const server = createServer((request, response) => {
    const { method, headers, url = "" } = request;
    if (!url.startsWith(`${prefix}/`)) {
      proxy.strayPaths.push(url);
      return void response.writeHead(404).end();
    }
    const path = url.slice(prefix.length);
    const name = `${method} ${path}`;
    proxy.seen.push(name);
    onRequest?.(request);
    if ("idempotency-key" in headers) proxy.idempotencyKeys.add(headers["idempotency-key"]);
    const fault = proxy.fault(name);
    if (fault === "hold") return;
    if (typeof fault === "number")
      return void request.resume().on("end", () => response.writeHead(fault).end());
    if (path.startsWith("/v1/watch")) streams.add(response);
    const upstream = network.request(
      `${to}${proxy.rewrite(path)}`,
      { method, headers },
      async (reply) => {
        reply.on("error", () => response.destroy());
        await proxy.beforeResponse(name);
        if (fault === "loseResponse") return void response.destroy();
        response.writeHead(reply.statusCode ?? 502, reply.headers);
        if (fault === "cutResponse")
          return void reply.once("data", (chunk: Buffer) =>
            response.write(chunk.subarray(0, chunk.length >> 1), () => response.destroy()),
          );
        // A client must see that its stream is open before the first event.
        if (streams.has(response)) response.flushHeaders();
        reply.pipe(response);
      },
    );
    request.pipe(upstream.on("error", () => response.destroy()));
    response.on("close", () => {
      streams.delete(response);
      upstream.destroy();
    });
  });
  const proxy: FaultyProxy = {
    url: `${await network.listen(t, server)}${prefix}`,
    seen: [],
    strayPaths: [],
    idempotencyKeys: new Set(),
    fault: () => "none",
    rewrite: (path) => path,
    beforeResponse: () => undefined,
    streams: () => streams.size,
    cutStreams() {
      for (const stream of streams) stream.destroy();
    },
  };
  return proxy;
}
