/** kill -9 and power losses in a random order, with one server a datacenter and with two. */
import { setTimeout as sleep } from "node:timers/promises";
import { noHaproxy } from "../../../support/proxies.ts";
import type { Run, TortureCase } from "../case.ts";
import { serversOf } from "../cluster.ts";
import { lacksCompiler } from "../disk/synced.ts";
import { down, paused, powerLoss, readyAgain, slowStore, storeDown } from "../faults.ts";
import { countersAt } from "../scrape.ts";

const downMsMax = 1_500;
/** Some pauses outlast the request timeout of 2 s. */
const pauseMs = [500, 3_000] as const;
const restMs = [300, 1_000] as const;
const weights = { server: 3, store: 2, powerOfOne: 2, powerOfAll: 1, pause: 2 };
type Kind = keyof typeof weights;
/**
 * What shows that a server has work: the name of a count, and the samples on `/metrics` that add up
 * to it.
 */
const work = {
  proposed: /^epoxy_commits_total\{path="(?:fast|slow)"/,
  voted: /^epoxy_peer_handled_total\{kind="(?:preAccept|accept)"/,
};

const both = { seconds: 40, params: { startCpuMsMax: 8_000 }, needs: lacksCompiler, inject: mix };
export const cases: readonly TortureCase[] = [
  {
    ...both,
    name: "outages",
    what: "a random mix of kill -9 of a server or a Redis, and power loss of one datacenter or of all",
  },
  {
    ...both,
    name: "outages-two-servers",
    what: "the same with two servers a datacenter: often only one of them is killed or paused",
    servers: 2,
  },
  {
    ...both,
    name: "outages-haproxy",
    what: "the same behind HAProxy with the shipped configuration, after a slow store",
    servers: 2,
    haproxy: true,
    needs: () => (noHaproxy ? "HAProxy" : lacksCompiler()),
    inject: slowStoreThenMix,
  },
  {
    ...both,
    name: "outages-postgres",
    what: "the same with one server and a PostgreSQL in each datacenter",
    store: "postgres",
  },
];

/** The active server may back off on that store, so that HAProxy fails over (LATENCY 77a). */
async function slowStoreThenMix(run: Run): Promise<void> {
  const at = run.rng.pick(run.cluster.datacenters);
  await run.fault("slow store", [at], () => slowStore(run.cluster, at, 6_000, 300));
  await readyAgain(run, [at]);
  await mix(run);
}

async function mix(run: Run): Promise<void> {
  const { cluster, rng } = run;
  const any = () =>
    rng.weighted({ ...weights, pause: cluster.apis(1).length > 1 ? weights.pause : 0 });
  // These happen however short the run is. The last one lets any fault come first.
  const owed = rng.shuffle<Kind>(["server", "powerOfOne", "powerOfAll", any()]);
  const countWork = await watchWork(run);
  while (owed.length > 0 || performance.now() < run.endMs) {
    await sleep(rng.between(...restMs));
    // Before each fault, since counters end with their process.
    await countWork();
    // A server that has just served `/metrics` is between two steps. The fault must hit it
    // anywhere.
    await sleep(rng.between(0, 100));
    await cause(run, owed.shift() ?? any(), rng.pick(cluster.datacenters));
  }
  await countWork();
}

async function cause(run: Run, kind: Kind, datacenter: number): Promise<void> {
  const { cluster, rng } = run;
  const servers = cluster.apis(datacenter).length;
  const one = { server: rng.between(0, servers - 1) };
  const downMs = rng.between(0, downMsMax);
  switch (kind) {
    case "server":
      if (servers === 1) return down(run, "server killed", [datacenter], downMs, "server");
      if (rng.chance(0.25)) return down(run, "both servers killed", [datacenter], downMs, "server");
      return down(run, "one of two servers killed", [datacenter], downMs, one);
    case "pause":
      await paused(run, "one of two servers paused", [datacenter], rng.between(...pauseMs), one);
      return readyAgain(run, [datacenter]);
    case "store":
      return storeDown(run, [datacenter], downMs);
    case "powerOfOne":
      return powerLoss(run, [datacenter]);
    case "powerOfAll":
      return powerLoss(run);
  }
}

/**
 * @returns a function that counts what each server has done since the last call. What one does just
 *   before its end is missed
 */
async function watchWork(run: Run): Promise<() => Promise<void>> {
  const seen = new Map<string, number>();
  const look = async (count: Run["count"]) => {
    const looks = serversOf(run.cluster).map(async ({ datacenter, index, name, api }) => {
      const pid = run.cluster.pid(datacenter, { server: index });
      // The verdict reports a server that died unexpectedly.
      const samples = await countersAt(api, "epoxy_(?:commits|peer_handled)_total").catch(
        () => null,
      );
      if (samples === null) return;
      for (const [what, pattern] of Object.entries(work)) {
        const total = [...samples].reduce(
          (sum, [sample, value]) => sum + (pattern.test(sample) ? value : 0),
          0,
        );
        count(`${name} ${what}`, total - (seen.get(`${pid} ${what}`) ?? 0));
        seen.set(`${pid} ${what}`, total);
      }
    });
    await Promise.all(looks);
  };
  // Earlier runs on this cluster do not count.
  await look(() => undefined);
  return () => look(run.count);
}
