/** Servers on the virtual network: the real routes in front of real replicas, and stubs. */
import { createServer } from "node:http";
import type { TestContext } from "node:test";
import type { FastifyInstance } from "fastify";
import { createRng } from "../../sim/random.ts";
import type { Reply, Seen } from "../cli/api-stub.ts";
import { type DepsChange, fakeApp } from "../server/fake-replica.ts";
import { seed } from "./seed.ts";
import { virtualClock } from "./virtual-clock.ts";
import { formed } from "./virtual-cluster.ts";
import { type Host, listen } from "./virtual-network.ts";

export type VirtualServer = Host & { readonly app: FastifyInstance };

/** @param prepare may add hooks before the routes are built */
export async function virtualServer(
  t: TestContext,
  deps: DepsChange,
  prepare?: (app: FastifyInstance) => void,
): Promise<VirtualServer> {
  const random = createRng(`${seed}/routes ${deps.replica?.report().self}`);
  const { app } = fakeApp({ clock: virtualClock, random, ...deps });
  t.after(() => app.close());
  prepare?.(app);
  await app.ready();
  return Object.assign(listen(t, app.server), { app });
}

/**
 * Three datacenters with one server each. The servers have no peer ports, so the console cannot
 * query another datacenter.
 */
export async function virtualDatacenters(
  t: TestContext,
  deps: DepsChange = {},
  prepare?: (app: FastifyInstance) => void,
  options?: Parameters<typeof formed>[1],
) {
  const cluster = await formed(t, options);
  const { limits, formats } = cluster;
  const serverAt = (datacenter: number) => {
    const { replica, store } = cluster.process(datacenter);
    return virtualServer(t, { limits, formats, ...deps, replica, store }, prepare);
  };
  const servers = await Promise.all([serverAt(1), serverAt(2), serverAt(3)]);
  return {
    cluster,
    servers,
    urlOf: (datacenter: number) => (servers[datacenter - 1] as VirtualServer).url,
  };
}

/** Records each request, and responds as `respond` says. */
export function virtualStub(
  t: TestContext,
  respond: (seen: Seen) => Reply,
  oneWayMs?: number,
): Host & { readonly seen: Seen[] } {
  const seen: Seen[] = [];
  const server = createServer((request, response) => {
    const { method = "", url = "", headers } = request;
    const chunks: Buffer[] = [];
    request.on("data", (chunk) => chunks.push(chunk));
    request.on("end", () => {
      const received = { method, url, headers, body: Buffer.concat(chunks).toString() };
      seen.push(received);
      const reply = respond(received);
      if (reply === "reset") return void request.socket.destroy();
      const text = typeof reply.body === "string" ? reply.body : JSON.stringify(reply.body ?? {});
      response
        .writeHead(reply.status, { "content-type": "application/json", ...reply.headers })
        .end(text);
    });
  });
  return Object.assign(listen(t, server, oneWayMs), { seen });
}
