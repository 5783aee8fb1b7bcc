/** The faults at the clients' first datacenter, and the proxy through which a client reaches it. */
import { once } from "node:events";
import { request, type Server } from "node:http";
import { type Fault, type FaultyProxy, startFaultyProxy } from "../../support/faulty-proxy.ts";
import type { TortureCluster } from "../torture/cluster.ts";
import type { Ending } from "./driver.ts";

export type ClientProxy = FaultyProxy & { setListening(isListening: boolean): Promise<unknown> };
/** Chooses among requests, which are given as `METHOD /path`. */
export type Requests = (name: string) => boolean;
type Inject = (cluster: TortureCluster, proxies: readonly ClientProxy[], to?: Requests) => unknown;

export const isNotGet: Requests = (name) => !name.startsWith("GET");
export const isWrite: Requests = (name) => name.startsWith("POST /v1/proposals");

/** The probes and watches still succeed, so the clients keep returning to the damaged path. */
const damage =
  (fault: Fault): Inject =>
  (_, proxies, isDamaged = isNotGet) => {
    for (const proxy of proxies) proxy.fault = (name) => (isDamaged(name) ? fault : "none");
  };

export const faults = {
  frozen: (cluster) => cluster.pause(1, "server"),
  partitioned({ datacenters, links }) {
    for (const peer of datacenters.slice(1)) {
      links.partition(1, peer);
      links.partition(peer, 1);
    }
  },
  // The proxies close too, because a refused connection has another outcome than a broken one.
  stopped: (cluster, proxies) =>
    Promise.all([cluster.kill(1), ...proxies.map((proxy) => proxy.setListening(false))]),
  "lost-responses": damage("loseResponse"),
  "cut-responses": damage("cutResponse"),
} satisfies Record<string, Inject>;

export async function heal(
  cluster: TortureCluster,
  proxies: readonly ClientProxy[],
): Promise<void> {
  cluster.heal();
  damage("none")(cluster, proxies);
  await Promise.all(proxies.map((proxy) => proxy.setListening(true)));
}

/** @param port must not be ephemeral, or a connection could take it while the proxy is closed */
export async function startProxy(t: Ending, to: string, port: number): Promise<ClientProxy> {
  let server: Server;
  const setListening = async (isListening: boolean) => {
    if (!isListening) server.close().closeAllConnections();
    else if (!server.listening) await once(server.listen(port, "127.0.0.1"), "listening");
  };
  const proxy = await startFaultyProxy(t, to, {
    network: {
      async listen(_, created) {
        server = created;
        await setListening(true);
        return `http://127.0.0.1:${port}`;
      },
      request: (url, options, respond) => request(url, { ...options, agent: false }, respond),
    },
  });
  t.after(() => setListening(false));
  return Object.assign(proxy, { setListening });
}
