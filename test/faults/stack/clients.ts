/** The campaign's clients, which hedge in different modes and write with different methods. */
import { assembleWithTransport } from "../../../epoxy-client/src/assemble.ts";
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Agent, Ports } from "../../../epoxy-client/src/transport/http.ts";
import type { Transport } from "../../../epoxy-client/src/transport/transport.ts";
import type { Rng } from "../../../sim/random.ts";
import type { EdgeOptions, Stack } from "./stack.ts";

/** Snapshots of a folder with this name are read in small pages. */
export const SMALL_PAGES_FOLDER = "states";
const SMALL_PAGE_KEYS = 3;
/** The first pattern that matches a request's URL and body names its kind. */
const READ_KINDS = [
  ["multiplexed reads", /\/v1\/joined/],
  ["watch", /\/v1\/watch/],
  ["history", /\/v1\/history/],
  ["linearizable snapshot", /snapshot=true.*read=linearizable/],
  ["local snapshot", /snapshot=true/],
  ["bounded read", /maxAgeMs/],
  ["optimistic read", /optimistic/],
  ["linearizable count", /read=linearizable.*countOnly=true/],
  ["linearizable list", /\/v1\/kv\?.*read=linearizable/],
  ["local read", /\/v1\/kv\?|read(=|":")local/],
  ["linearizable read", /\/v1\/(kv\/|reads)/],
] as const;

const transports = new WeakMap<Client, Transport>();

/** Any three consecutive clients have all three modes. */
export function clientFactory(
  rng: Rng,
  count: Stack["count"],
  token?: string,
): (endpoints: readonly string[], ports: Ports, options?: EdgeOptions) => Client {
  const modes = rng.shuffle(["off", "reads", "all"] as const);
  let made = 0;
  return (endpoints, ports, options = {}) => {
    const hedge = modes[made++ % modes.length];
    const { client, transport } = assembleWithTransport(
      { endpoints, hedge, token, ...options },
      { ...ports, agent: withSmallPages(countingLearners(ports.agent, count, options), count) },
    );
    const counted =
      <Args extends unknown[]>(what: string, method: (...args: Args) => void) =>
      (...args: Args) => {
        count(`hedge ${hedge}: ${what}`);
        method(...args);
      };
    count(`hedge ${hedge}: clients`);
    transport.hedging.onHedgeWon = counted("won", transport.hedging.onHedgeWon);
    transport.hedging.onHedgeFailed = counted("failed", transport.hedging.onHedgeFailed);
    transport.endpoints.moveTo = counted("followed the winner", transport.endpoints.moveTo);
    transports.set(client, transport);
    return client;
  };
}

/**
 * For requests that the client has no method for.
 * @param isUninformed tries the endpoints in their given order, as a new client does, even if the
 *   first one is known to be a learner or unhealthy
 */
export function transportOf(client: Client, isUninformed = false): Transport {
  const transport = transports.get(client) as Transport;
  const order = () => [...transport.multiplexers.keys()];
  return isUninformed ? { ...transport, endpoints: { ...transport.endpoints, order } } : transport;
}

/** Counts the results from learners. Those of a multiplexed request count as one. */
function countingLearners(agent: Agent, count: Stack["count"], options: EdgeOptions): Agent {
  const onResponse = (request: string, status: number, headers: Record<string, string>) => {
    if (headers["epoxy-role"] !== "learner") return;
    if (status === 503 && /\/(acquire|locks) /.test(request)) count("learner refused: acquire");
    if (status !== 200 && status !== 404) return;
    const [kind] = READ_KINDS.find(([, pattern]) => pattern.test(request)) ?? [];
    const isDiscarded = /bounded|optimistic/.test(kind) && options.readFromLearners !== true;
    if (kind !== undefined)
      count(`learner ${isDiscarded ? "result discarded" : "served"}: ${kind}`);
  };
  return {
    ...agent,
    dispatch: (request, progress) =>
      agent.dispatch(request, {
        ...progress,
        onResponse(status, headers) {
          onResponse(
            `${request.url} ${typeof request.body === "string" ? request.body : ""}`,
            status,
            headers,
          );
          progress.onResponse(status, headers);
        },
      }),
    async openStream(request) {
      const stream = await agent.openStream(request);
      onResponse(request.url, stream.status, stream.headers);
      return stream;
    },
  };
}

/** The client has no option for the page size of a snapshot. */
function withSmallPages(agent: Agent, count: Stack["count"]): Agent {
  return {
    ...agent,
    dispatch(request, progress) {
      const { url } = request;
      if (!url.includes("snapshot=true") || !url.includes(SMALL_PAGES_FOLDER))
        return agent.dispatch(request, progress);
      if (url.includes("cursor=")) count("snapshot: later page");
      return agent.dispatch(
        { ...request, url: url.replace(/limit=\d+/, `limit=${SMALL_PAGE_KEYS}`) },
        progress,
      );
    },
  };
}
