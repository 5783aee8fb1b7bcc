/**
 * Partial failures, in which a datacenter keeps running and reaches some peers. The campaigns share
 * them.
 */
import type { Rng } from "../../sim/random.ts";

export const PARTIAL_FAULTS = [
  "cut link",
  "one-way partition",
  "slow store",
  "hanging store",
] as const;
export type Link = readonly [from: number, to: number];

type Controls = {
  cutLinks(links: readonly Link[], ms: number): Promise<void>;
  slowStore(datacenter: number, ms: number, operationMs: number): Promise<void>;
};
type Fault = {
  readonly name: (typeof PARTIAL_FAULTS)[number];
  readonly datacenter: number;
  readonly datacenters: readonly number[];
};

/**
 * Resolves when the fault has ended. Some end before the datacenter is suspected, and most after.
 */
export function injectPartial(
  controls: Controls,
  rng: Rng,
  { name, datacenter, datacenters }: Fault,
): Promise<void> {
  const ms = rng.between(500, 4_000);
  const peers = datacenters.filter((each) => each !== datacenter);
  const outbound = (peer: number): Link => [datacenter, peer];
  const inbound = (peer: number): Link => [peer, datacenter];
  switch (name) {
    case "cut link": {
      const peer = rng.pick(peers);
      return controls.cutLinks([outbound(peer), inbound(peer)], ms);
    }
    case "one-way partition":
      return controls.cutLinks(peers.map(rng.pick([outbound, inbound])), ms);
    case "slow store":
      return controls.slowStore(datacenter, ms, rng.pick([100, 500]));
    case "hanging store":
      return controls.slowStore(datacenter, ms, Number.POSITIVE_INFINITY);
  }
}
