/** A partitioned voter returns over a low-bandwidth link, after an epoch has ended without it. */

import { eventually } from "../../../support/wait.ts";
import type { Run, TortureCase } from "../case.ts";
import { split } from "../faults.ts";
import { another, clusterAt, requestMember } from "../members.ts";

const isolated = 3;
const valueBytes = 1_000_000;
/** Beyond it the run has failed; how long it took stands in the report. */
const backWithinMs = 90_000;

export const cases: readonly TortureCase[] = [
  {
    name: "narrow-line",
    what: "a voter is partitioned while values of a megabyte are written and another datacenter joins, and returns over a low-bandwidth link",
    seconds: 1,
    params: { values: 60, mbits: 40 },
    timeoutMs: 10_000,
    destroysCluster: true,
    inject: comeBack,
  },
];

async function comeBack(run: Run): Promise<void> {
  const { cluster } = run;
  const { links } = cluster;
  const { joining } = await another(run);
  const keys = Array.from({ length: run.param("values") }, (_, i) => `${run.prefix}large/${i}`);
  // Read before the change: a member is listed as a voter before the others have entered its epoch.
  const epoch = ((await clusterAt(run, 1))?.epoch ?? 0) + 1;
  await run.fault("partitioned", [isolated], async () => {
    split(run, [isolated], "silent");
    for (const [i, key] of keys.entries()) await write(run, 1 + (i % 2), key);
    await requestMember(run, joining);
    await eventually(`${joining.name} votes`, 120_000, async () => {
      const member = (await clusterAt(run, 1))?.replicas.find(({ name }) => name === joining.name);
      return member?.status === "active";
    });
  });
  const bytesPerMs = (run.param("mbits") * 1_000_000) / 8 / 1_000;
  await run.fault("on a low-bandwidth link", [isolated], async () => {
    links.limitBandwidth(isolated, bytesPerMs);
    links.heal();
    const startMs = performance.now();
    const missing = [...keys];
    await eventually("it is back", backWithinMs, async () => {
      return (
        (await hasAll(run, missing)) &&
        (await clusterAt(run, isolated))?.epoch === epoch &&
        (await cluster.api(isolated).isReady())
      );
    });
    run.most("back after, ms", Math.round(performance.now() - startMs));
    run.most("of which its line needs, ms", Math.round((keys.length * valueBytes) / bytesPerMs));
    links.limitBandwidth(isolated, null);
  });
  const log = cluster.log(`${cluster.place(isolated).name}-server`);
  if (log.includes("it resyncs from a snapshot"))
    run.violation("it discarded its data, although the others had all that it lacked");
}

/**
 * Retries on a rejection, because some instances of the partitioned datacenter have yet to be
 * recovered.
 */
async function write(run: Run, datacenter: number, key: string): Promise<void> {
  await eventually(`${key} is written`, 30_000, async () => {
    const response = await run.cluster
      .api(datacenter)
      .put(key, key.padEnd(valueBytes), { timeoutMs: 15_000 });
    return response.status === 200;
  });
}

/**
 * Removes the keys that have arrived from the list. Each is read only once, or polling would
 * dominate the datacenter's work.
 */
async function hasAll({ cluster }: Run, missing: string[]): Promise<boolean> {
  while (
    missing[0] !== undefined &&
    (await cluster.api(isolated).get(missing[0], "local")).status === 200
  )
    missing.shift();
  return missing.length === 0;
}
