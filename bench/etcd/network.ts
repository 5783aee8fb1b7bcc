/**
 * The emulated regions, their lower bound of latency, and etcd's election timeout and leader
 * placements.
 */
import { type Region, roundTripMs } from "../../cli/dev/wan.ts";

export type RegionPart = keyof typeof regionsOf;
export const regionsOf = {
  three: ["CA", "VA", "EU"],
  five: ["CA", "VA", "EU", "OR", "JP"],
} as const;
export const regionParts: readonly RegionPart[] = ["three", "five"];
export const regionNames: Record<Region, string> = {
  CA: "California",
  VA: "Virginia",
  EU: "Ireland",
  OR: "Oregon",
  JP: "Japan",
};

/**
 * etcd's tuning guide asks for ten times the longest round trip, so its default of 1,000 ms is too
 * short. In three regions that is 1,412 ms, which etcd would round down to whole heartbeat
 * intervals of 100 ms.
 */
export const electionTimeoutMs: Record<RegionPart, number> = { three: 1_400, five: 2_500 };

/**
 * The network's limit: the round trip from a region to the farthest member of its nearest majority.
 */
export function limitMs(all: readonly Region[], from: Region): number {
  const nearestFirst = all.map((to) => roundTripMs(from, to)).sort((a, b) => a - b);
  return nearestFirst[Math.floor(all.length / 2)] ?? Number.NaN;
}

/**
 * The leader moves on in each round. With fewer rounds than regions, etcd takes several turns in a
 * round, so that it leads in each.
 */
export function leadersOfRound(all: readonly Region[], round: number, rounds: number): Region[] {
  return all.filter((_, index) =>
    rounds < all.length ? index % rounds === round : index === round % all.length,
  );
}
