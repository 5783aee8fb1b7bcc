/**
 * The coverage of recovery on real processes, with the simulator's names. Rules are inferred from
 * the requests at the relays.
 */
import { createCoverage, recoveryCounts } from "../../../sim/coverage.ts";
import { serversOf, type TortureCluster } from "./cluster.ts";
import { countersAt } from "./scrape.ts";

/**
 * @returns a function that stops counting, and reports the counts. The hedges of a server that was
 *   killed meanwhile are missing
 */
export function countRecoveries(
  cluster: TortureCluster,
  count: (what: string, times: number) => void,
): () => Promise<void> {
  const coverage = createCoverage();
  cluster.links.observe((request) => coverage.request(request, () => cluster.datacenters.length));
  const before = hedgesByPid(cluster);
  return async () => {
    cluster.links.observe(null);
    for (const [name, times] of recoveryCounts(coverage.counts())) count(name, times);
    for (const [pid, hedges] of await hedgesByPid(cluster)) {
      const earlier = (await before).get(pid);
      for (const [series, total] of hedges)
        count(`hedge: ${/kind="(\w+)"/.exec(series)?.[1]}`, total - (earlier?.get(series) ?? 0));
    }
  };
}

async function hedgesByPid(
  cluster: TortureCluster,
): Promise<Map<number | null, Map<string, number>>> {
  const scraped = serversOf(cluster).map(async ({ datacenter, index, api }) => {
    const pid = cluster.pid(datacenter, { server: index });
    return [
      pid,
      await countersAt(api, "epoxy_hedges_total").catch(() => new Map<string, number>()),
    ] as const;
  });
  return new Map(await Promise.all(scraped));
}
