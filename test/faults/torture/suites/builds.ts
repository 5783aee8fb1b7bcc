/** A rolling upgrade to a build that also speaks a newer wire version, and its rollback. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { Run, TortureCase } from "../case.ts";
import { readyAgain } from "../faults.ts";

export const cases: readonly TortureCase[] = [
  {
    name: "two-builds",
    what: "one datacenter after the other is restarted from a newer build, then from the older one again",
    seconds: 40,
    inject: upgradeAndBack,
  },
];

async function upgradeAndBack(run: Run): Promise<void> {
  const { datacenters, buildsFile } = run.cluster;
  const names = datacenters.map((each) => run.cluster.place(each).name);
  do {
    for (const [i, each] of datacenters.entries()) {
      writeFileSync(buildsFile, names.slice(0, i + 1).join("\n"));
      await restarted(run, each, "to the newer build");
    }
    for (const [i, each] of datacenters.entries()) {
      writeFileSync(buildsFile, names.slice(i + 1).join("\n"));
      await restarted(run, each, "back to the older build");
    }
  } while (performance.now() < run.endMs);
  const spoken = newerRequests(buildsFile);
  run.count("requests in the newer version", spoken);
  if (spoken === 0) run.violation("nobody spoke the newer version");
}

async function restarted(run: Run, datacenter: number, name: string): Promise<void> {
  await run.fault(name, [datacenter], async () => {
    await run.cluster.stop(datacenter, "worker", "server");
    run.cluster.start(datacenter, "worker", "server");
  });
  await readyAgain(run, [datacenter]);
}

/** Each process of the newer build counts the messages that it has decoded in its own file. */
function newerRequests(buildsFile: string): number {
  return readdirSync(dirname(buildsFile))
    .filter((name) => name.startsWith(`${basename(buildsFile)}.`))
    .map(
      (name) =>
        JSON.parse(readFileSync(join(dirname(buildsFile), name), "utf8")) as {
          readonly requests: Record<string, number>;
        },
    )
    .reduce((sum, { requests }) => sum + (requests[2] ?? 0), 0);
}
