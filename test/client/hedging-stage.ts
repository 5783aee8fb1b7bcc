/** Three datacenters in virtual time, and clients that prefer the first. */
import type { TestContext } from "node:test";
import type { ClientOptions } from "../../epoxy-client/src/client.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

export const { sleep, monotonicMs: nowMs } = virtualClock;

export async function timeOf(promise: Promise<unknown>): Promise<number> {
  const startMs = nowMs();
  await promise;
  return nowMs() - startMs;
}

export async function hedgingStage(t: TestContext) {
  /** By datacenter: runs before each request below /v1, and may delay it or respond to it. */
  const before = {};
  const { cluster, servers, urlOf } = await virtualDatacenters(t, {}, (app) =>
    app.addHook("onRequest", async (request, reply) => {
      if (request.url.startsWith("/v1/"))
        return before[numberOf(`http://${request.headers.host}`)]?.(reply, request);
    }),
  );
  const numberOf = (url: string) => 1 + servers.findIndex((server) => url.startsWith(server.url));
  /** The datacenter of each request below /v1, and of each watch. */
  const [sent, watched]: number[][] = [[], []];
  function connect(options: Partial<ClientOptions> = {}) {
    const runtime = virtualRuntime(t);
    const inner = virtualAgent(runtime);
    const agent = {
      ...inner,
      dispatch(request, progress) {
        if (request.url.includes("/v1/")) sent.push(numberOf(request.url));
        return inner.dispatch(request, progress);
      },
      openStream(request) {
        watched.push(numberOf(request.url));
        return inner.openStream(request);
      },
    };
    return virtualClient(t, { endpoints: [urlOf(1), urlOf(2)], ...options }, { runtime, agent });
  }
  /** A client that knows its cluster and its usual latencies. */
  async function warm(options: Partial<ClientOptions> = {}) {
    const client = connect(options);
    for (const key of ["a", "k"]) await client.put(key, "v");
    await client.get("k");
    await sleep(100);
    sent.length = 0;
    return client;
  }
  /** Faults of the first datacenter. */
  const faults = {
    frozen() {
      servers[0].isPaused = true;
      cluster.isolate(1);
    },
    partitioned: () => cluster.isolate(1),
    slow: () => cluster.intercept(({ from, to }) => (from === 1 || to === 1 ? 600 : "deliver")),
  };
  return {
    cluster,
    servers,
    before,
    sent,
    watched,
    faults,
    connect,
    warm,
    other: virtualClient(t, { endpoints: [urlOf(3)] }),
  };
}
