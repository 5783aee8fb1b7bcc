/**
 * A reverse proxy that serves the API below /epoxy/. It records the requests, counts the open event
 * streams, and injects faults.
 */
import { once } from "node:events";
import { createServer, request, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";

/**
 * `hold`: the request is never forwarded. `loseResponse`: it is executed, and then the connection
 * breaks. `url` replaces the request's.
 */
type Handling = "forward" | "hold" | "loseResponse" | { readonly url: string };

export async function startProxy(t: { after(run: () => unknown): void }, target: string) {
  const seen = {
    strayPaths: [] as string[],
    requests: [] as string[],
    idempotencyKeys: new Set(),
    streams: 0,
  };
  const faults = { handle: (_method: string, _url: string): Handling => "forward" };
  const streams = new Set<ServerResponse>();
  const server = createServer((incoming, outgoing) => {
    const { method = "", headers, url: path = "" } = incoming;
    if (!path.startsWith("/epoxy/")) {
      seen.strayPaths.push(path);
      return void outgoing.writeHead(404).end();
    }
    const url = path.slice("/epoxy".length);
    seen.requests.push(`${method} ${url}`);
    if ("idempotency-key" in headers) seen.idempotencyKeys.add(headers["idempotency-key"]);
    const handling = faults.handle(method, url);
    if (handling === "hold") return;
    if (url.startsWith("/v1/watch")) seen.streams = streams.add(outgoing).size;
    const forwarded = request(
      target + (typeof handling === "string" ? url : handling.url),
      { method, headers },
      (response) => {
        if (handling === "loseResponse") return void outgoing.destroy();
        outgoing.writeHead(response.statusCode ?? 502, response.headers).flushHeaders();
        response.pipe(outgoing);
      },
    );
    incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
    outgoing.on("close", () => {
      streams.delete(outgoing);
      seen.streams = streams.size;
      forwarded.destroy();
    });
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close().closeAllConnections());
  const cutStreams = (): void => {
    for (const stream of streams) stream.destroy();
  };
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/epoxy`,
    seen,
    faults,
    cutStreams,
  };
}
