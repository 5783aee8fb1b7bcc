/**
 * Partial failures of one datacenter at a time. Its peers hedge, so their recoveries race with an
 * owner that is still at work.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { injectPartial, type Link, PARTIAL_FAULTS } from "../../partial.ts";
import { type Run, restOfFiveMsMax, type TortureCase } from "../case.ts";
import { cutLinks, down, paused, readyAgain, slowStore } from "../faults.ts";
import { countRecoveries } from "../recovery-counts.ts";

const FAULTS = [...PARTIAL_FAULTS, "server paused", "server killed"] as const;

export const cases: readonly TortureCase[] = [
  {
    name: "partial",
    what: "cut links, one-way partitions, slow and hanging stores, and paused and killed servers",
    seconds: 60,
    inject,
  },
  {
    name: "partial-two-servers",
    what: "the same with two servers in each datacenter",
    servers: 2,
    seconds: 60,
    inject,
  },
  {
    name: "partial-of-five",
    what: "the same at five datacenters",
    datacenters: 5,
    restMsMax: restOfFiveMsMax,
    seconds: 60,
    inject,
  },
];

/** Each round has every fault once. */
async function inject(run: Run): Promise<void> {
  const stopCounting = countRecoveries(run.cluster, run.count);
  do {
    for (const name of run.rng.shuffle(FAULTS)) {
      await readyAgain(run);
      await sleep(run.rng.between(500, 1_500));
      await injectOne(run, name);
    }
  } while (performance.now() < run.endMs);
  await stopCounting();
}

function injectOne(run: Run, name: (typeof FAULTS)[number]): Promise<void> {
  const { cluster, rng } = run;
  const datacenter = rng.pick(cluster.datacenters);
  const server = rng.between(0, cluster.apis(datacenter).length - 1);
  if (name === "server paused")
    return paused(run, name, [datacenter], rng.between(200, 3_000), { server });
  if (name === "server killed")
    return down(run, name, [datacenter], rng.between(200, 3_000), { server });
  const controls = {
    cutLinks: (links: readonly Link[], ms: number) => cutLinks(cluster, links, ms),
    slowStore: (at: number, ms: number, operationMs: number) =>
      slowStore(cluster, at, ms, operationMs),
  };
  return run.fault(name, [datacenter], () =>
    injectPartial(controls, rng, { name, datacenter, datacenters: cluster.datacenters }),
  );
}
