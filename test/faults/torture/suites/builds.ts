/** A rollback to a build that takes only the previous wire version, and the upgrade from it. */
import { writeFileSync } from "node:fs";
import { postedPaths } from "../../../support/builds/paths.ts";
import type { Run, TortureCase } from "../case.ts";
import { readyAgain } from "../faults.ts";

export const cases: readonly TortureCase[] = [
  {
    name: "two-builds",
    what: "one datacenter after the other is restarted from an older build, then from the newer one again",
    seconds: 40,
    inject: rollBackAndUpgrade,
  },
];

async function rollBackAndUpgrade(run: Run): Promise<void> {
  const { datacenters, buildsFile } = run.cluster;
  const names = datacenters.map((each) => `${run.cluster.place(each).name} previous`);
  do {
    for (const [i, each] of datacenters.entries()) {
      writeFileSync(buildsFile, names.slice(0, i + 1).join("\n"));
      await restarted(run, each, "to the older build");
    }
    for (const [i, each] of datacenters.entries()) {
      writeFileSync(buildsFile, names.slice(i + 1).join("\n"));
      await restarted(run, each, "back to the newer build");
    }
  } while (performance.now() < run.endMs);
  const spoken = postedPaths(buildsFile).filter((path) => path === "/v1/epoxy/message").length;
  run.count("messages in the older version", spoken);
  if (spoken === 0) run.violation("nobody spoke the older version");
}

async function restarted(run: Run, datacenter: number, name: string): Promise<void> {
  await run.fault(name, [datacenter], async () => {
    await run.cluster.stop(datacenter, "worker", "server");
    run.cluster.start(datacenter, "worker", "server");
  });
  await readyAgain(run, [datacenter]);
}
