/** The campaign's clients, which hedge in different modes. */
import { assembleWithTransport } from "../../../epoxy-client/src/assemble.ts";
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Agent, Ports } from "../../../epoxy-client/src/transport/http.ts";
import type { Rng } from "../../../sim/random.ts";
import type { Stack } from "./stack.ts";

/** Snapshots of a folder with this name are read in small pages. */
export const SMALL_PAGES_FOLDER = "states";
const SMALL_PAGE_KEYS = 3;

/** Any three consecutive clients have all three modes. */
export function clientFactory(
  rng: Rng,
  count: Stack["count"],
  token?: string,
): (endpoints: readonly string[], ports: Ports) => Client {
  const modes = rng.shuffle(["off", "reads", "all"] as const);
  let made = 0;
  return (endpoints, ports) => {
    const hedge = modes[made++ % modes.length];
    const { client, transport } = assembleWithTransport(
      { endpoints, hedge, token },
      { ...ports, agent: withSmallPages(ports.agent, count) },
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
    return client;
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
