/** The campaign's clients, which hedge in different modes. */
import { assembleWithTransport } from "../../../epoxy-client/src/assemble.ts";
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Ports } from "../../../epoxy-client/src/http.ts";
import type { Rng } from "../../../sim/random.ts";
import type { Stack } from "./stack.ts";

/** Any three consecutive clients have all three modes. */
export function clientFactory(rng: Rng, count: Stack["count"]): (endpoints: readonly string[], ports: Ports) => Client {
  const modes = rng.shuffle(["off", "reads", "all"] as const);
  let made = 0;
  return (endpoints, ports) => {
    const hedge = modes[made++ % modes.length];
    const { client, transport } = assembleWithTransport({ endpoints, hedge }, ports);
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
