import { once } from "node:events";
import { createServer, request as forward } from "node:http";
import type { AddressInfo } from "node:net";
import type { TestContext } from "node:test";

/**
 * A reverse proxy that passes on only the paths in `allowed`, and no upgrade. A test may change
 * them. `paths` has those of all requests but the upgrades.
 */
export async function pathProxy(t: TestContext, target: string, allowed: string[], status = 404) {
  const paths: string[] = [];
  const server = createServer((request, response) => {
    const { url = "", method, headers } = request;
    paths.push(url);
    if (!allowed.includes(url)) return response.writeHead(status).end("<h1>No</h1>");
    const outgoing = forward(`${target}${url}`, { method, headers, agent: false }, (reply) =>
      reply.pipe(response.writeHead(reply.statusCode ?? 502, reply.headers)),
    );
    return request.pipe(outgoing.on("error", () => response.destroy()));
  });
  server.on("upgrade", (_request, socket) => socket.destroy());
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, paths };
}
