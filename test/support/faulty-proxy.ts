/** An HTTP proxy in front of a real server. The test chooses a fault for each request. */
import { once } from "node:events";
import {
  type ClientRequest,
  createServer,
  request as httpRequest,
  type IncomingMessage,
  type RequestOptions,
  type Server,
} from "node:http";
import type { AddressInfo } from "node:net";

/**
 * `loseResponse`: the server handles the request, and then the connection breaks. A number: the
 * proxy itself responds with this status.
 */
export type Fault = "none" | "loseResponse" | number;
export type FaultyProxy = {
  readonly url: string;
  /** Every request so far, as `METHOD /path?query`. */
  readonly seen: string[];
  fault: (request: string) => Fault;
  /** Runs after the server has responded, and delays the response until it resolves. */
  beforeResponse: (request: string) => unknown;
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

export async function startFaultyProxy(
  t: Ending,
  to: string,
  network: Network = loopback,
): Promise<FaultyProxy> {
  const server = createServer((request, response) => {
    const name = `${request.method} ${request.url}`;
    proxy.seen.push(name);
    const fault = proxy.fault(name);
    if (typeof fault === "number")
      return void request.resume().on("end", () => response.writeHead(fault).end());
    const upstream = network.request(
      `${to}${request.url}`,
      { method: request.method, headers: request.headers },
      async (reply) => {
        reply.on("error", () => response.destroy());
        await proxy.beforeResponse(name);
        if (fault === "loseResponse") return void response.destroy();
        reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers));
      },
    );
    request.pipe(upstream.on("error", () => response.destroy()));
    response.on("close", () => upstream.destroy());
  });
  const url = await network.listen(t, server);
  const proxy: FaultyProxy = {
    url,
    seen: [],
    fault: () => "none",
    beforeResponse: () => undefined,
  };
  return proxy;
}
