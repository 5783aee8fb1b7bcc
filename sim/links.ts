/** The links between simulated datacenters: their latencies, partitions and bandwidth limits. */
import { createLimitedLink, type LimitedLink } from "./bandwidth.ts";
import type { SimDatacenter } from "./datacenter.ts";
import type { FaultProfile } from "./fault-profile.ts";
import type { Rng } from "./random.ts";
import type { World } from "./world.ts";

/**
 * Round trips in milliseconds between nine regions (public measurements between clouds' regions,
 * rounded).
 */
const ROUND_TRIPS: readonly (readonly number[])[] = [
  [1, 60, 141, 21, 112, 170, 138, 200, 230],
  [60, 1, 71, 73, 152, 210, 198, 115, 190],
  [141, 71, 1, 127, 204, 175, 255, 180, 125],
  [21, 73, 127, 1, 101, 160, 140, 180, 220],
  [112, 152, 204, 101, 1, 70, 105, 260, 130],
  [170, 210, 175, 160, 70, 1, 92, 325, 60],
  [138, 198, 255, 140, 105, 92, 1, 310, 150],
  [200, 115, 180, 180, 260, 325, 310, 1, 300],
  [230, 190, 125, 220, 130, 60, 150, 300, 1],
];
export const REGIONS = ROUND_TRIPS.length;

export type LinkControls = {
  /** Blocks messages in this direction only. */
  partition(from: SimDatacenter, to: SimDatacenter): void;
  heal(from: SimDatacenter, to: SimDatacenter): void;
  healAll(): void;
  /** Blocks the messages for which `blocks` is true when they are sent. Healing leaves it alone. */
  setFirewall(blocks: (from: SimDatacenter, to: SimDatacenter) => boolean): void;
  /** Adds `ms` to the latency in this direction, for the rest of the run. */
  slowDown(from: SimDatacenter, to: SimDatacenter, ms: number): void;
  /** The round trip without jitter and faults. */
  roundTripMs(a: SimDatacenter, b: SimDatacenter): number;
  /**
   * Limits the datacenter's inbound and outbound bandwidth, each to `bytesPerMs`. null removes the
   * limit.
   */
  limitBandwidth(datacenter: SimDatacenter, bytesPerMs: number | null): LimitedLinks | null;
};

type LimitedLinks = { readonly into: LimitedLink; readonly outOf: LimitedLink };

export type LinkDeps = {
  readonly world: World;
  readonly faultProfile: () => FaultProfile;
  /** Network latencies are divided by this factor. */
  readonly speedup: number;
};

/** The messages of one call, which are abandoned together. */
export type Transfers = {
  /** Cancels each transfer of this call on a bandwidth-limited link. */
  readonly inFlight: Set<() => void>;
  isOver: boolean;
};

export type Links = {
  readonly controls: LinkControls;
  /** Whether a message gets through, if it is lost with the probability `loss`. */
  passes(from: SimDatacenter, to: SimDatacenter, loss: number): boolean;
  /**
   * Applies the latency, then the bandwidth limits of both ends. An abandoned call uses no more
   * bandwidth.
   */
  carry(
    call: Transfers,
    from: SimDatacenter,
    to: SimDatacenter,
    bytes: () => number,
    arrive: () => void,
  ): void;
};

export function createLinks(deps: LinkDeps, rng: Rng): Links {
  const { world } = deps;
  const blockedLinks = new Set<number>();
  let firewall = (_from: SimDatacenter, _to: SimDatacenter) => false;
  const limitedLinks = new Map<SimDatacenter, LimitedLinks>();
  const linkId = (from: SimDatacenter, to: SimDatacenter) => from.number * 1024 + to.number;
  const slowLinks = new Map<number, number>();
  const oneWayMs = (from: SimDatacenter, to: SimDatacenter) =>
    (ROUND_TRIPS[from.region]?.[to.region] ?? 100) / 2 / deps.speedup +
    (slowLinks.get(linkId(from, to)) ?? 0);

  function delay(from: SimDatacenter, to: SimDatacenter): number {
    const { slow, slowMs } = deps.faultProfile();
    const ordinary = oneWayMs(from, to) * (1 + 0.1 * rng.next()) + 0.05;
    if (!rng.chance(slow)) return ordinary;
    world.coverage.count("message", "late");
    return ordinary + rng.next() * slowMs;
  }
  function carry(
    call: Transfers,
    from: SimDatacenter,
    to: SimDatacenter,
    bytes: () => number,
    arrive: () => void,
  ): void {
    const bottlenecks = [limitedLinks.get(from)?.outOf, limitedLinks.get(to)?.into].filter(
      (link) => link !== undefined,
    );
    const go = (at: number) => {
      const link = bottlenecks[at];
      if (link === undefined) return arrive();
      const abandon = link.carry(bytes(), () => {
        call.inFlight.delete(abandon);
        world.coverage.count("message", "over a limited link");
        go(at + 1);
      });
      call.inFlight.add(abandon);
    };
    world.schedule.after(delay(from, to), () => {
      if (bottlenecks.length === 0) arrive();
      else if (!call.isOver) go(0);
    });
  }
  const passes = (from: SimDatacenter, to: SimDatacenter, loss: number) =>
    !blockedLinks.has(linkId(from, to)) && !firewall(from, to) && !rng.chance(loss);

  const controls: LinkControls = {
    partition: (from, to) => void blockedLinks.add(linkId(from, to)),
    heal: (from, to) => void blockedLinks.delete(linkId(from, to)),
    healAll: () => blockedLinks.clear(),
    setFirewall(blocks) {
      firewall = blocks;
    },
    slowDown: (from, to, ms) => void slowLinks.set(linkId(from, to), ms),
    roundTripMs: (a, b) => oneWayMs(a, b) + oneWayMs(b, a),
    limitBandwidth(datacenter, bytesPerMs) {
      limitedLinks.delete(datacenter);
      if (bytesPerMs === null) return null;
      const both = {
        into: createLimitedLink(world.schedule, bytesPerMs),
        outOf: createLimitedLink(world.schedule, bytesPerMs),
      };
      limitedLinks.set(datacenter, both);
      return both;
    },
  };
  return { controls, passes, carry };
}
