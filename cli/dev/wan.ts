/** The regions of `epoxy dev --wan`, and the delays between them. */
import { quantity } from "../../lib/input/quantity.ts";
import { builtIn, roundTripMs as matrixRoundTripMs } from "../../sim/lab/matrix.ts";
import { UsageError } from "../exit.ts";

/** The regions of `epoxy lab` whose round trips were measured. */
export const regions = {
  CA: "us-west-1, California",
  VA: "us-east-1, Virginia",
  EU: "eu-west-1, Ireland",
  OR: "us-west-2, Oregon",
  JP: "ap-northeast-1, Japan",
} as const;
export type Region = keyof typeof regions;

/** The round trip between two regions. It is 0 between two datacenters in one region. */
export function roundTripMs(a: Region, b: Region): number {
  return matrixRoundTripMs(builtIn, a, b);
}

/**
 * Parses a list with one region for each datacenter, separated by commas. The list may omit the
 * datacenters that were added later, so that the command that created a cluster also restarts it.
 *
 * @param added the stored regions of those datacenters
 * @throws UsageError
 */
export function parseRegions(
  text: string,
  datacenters: number,
  added: readonly (Region | null)[] = [],
): Region[] {
  const named = text
    .split(/[\s,]+/)
    .filter((name) => name !== "")
    .map(parseRegion);
  const total = datacenters + added.length;
  if (named.length === datacenters)
    for (const region of added) named.push(region ?? nextRegion(named));
  if (named.length !== total)
    throw new UsageError(
      `--wan names ${quantity(named.length, "region")} for ${quantity(total, "datacenter")}`,
    );
  return named;
}

/** @throws UsageError */
export function parseRegion(text: string): Region {
  const name = text.toUpperCase();
  if (!Object.hasOwn(regions, name))
    throw new UsageError(
      `there is no region ${name}; there are ${Object.keys(regions).join(", ")}`,
    );
  return name as Region;
}

/** The default region of an added datacenter: the first of those with the fewest datacenters. */
export function nextRegion(used: readonly Region[]): Region {
  const count = (region: Region) => used.filter((each) => each === region).length;
  return (Object.keys(regions) as Region[]).reduce((best, region) =>
    count(region) < count(best) ? region : best,
  );
}

/**
 * The delays for the servers of one datacenter: by peer URL, the milliseconds that a message takes
 * to each other datacenter.
 */
export function oneWayMs(
  all: readonly Region[],
  peerUrls: readonly string[],
  self: number,
): Record<string, number> {
  const delays: Record<string, number> = {};
  const own = all[self];
  all.forEach((region, index) => {
    const url = peerUrls[index];
    if (index !== self && own !== undefined && url !== undefined)
      delays[url] = roundTripMs(own, region) / 2;
  });
  return delays;
}

/**
 * The delays for the last datacenter, if it is added while the others run. Servers read their
 * delays only at startup, so the others do not delay messages to it. It delays its own requests and
 * responses by the full round trip instead, which gives the same round-trip times.
 */
export function delaysOfAdded(
  all: readonly Region[],
  peerUrls: readonly string[],
): Record<string, number> {
  return Object.fromEntries(
    Object.entries(oneWayMs(all, peerUrls, all.length - 1)).map(([url, ms]) => [url, 2 * ms]),
  );
}
