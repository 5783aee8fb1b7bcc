/** The procedures of docs/operating/recovery.md, on a campaign's cluster. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { apiUrl, peerUrl } from "../../../../cli/dev/layout.ts";
import type { Rng } from "../../../../sim/random.ts";
import { eventually } from "../../../support/wait.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import type { Stack } from "../stack.ts";
import { COMMAND_MS, epoxy } from "./epoxy.ts";
import { emptyStores, storeUrl } from "./stores.ts";

type Report = Pick<Stack, "violation" | "count">;

/**
 * Empties all stores, restores into one, and runs `epoxy init` at every datacenter while one of
 * them crashes.
 */
export async function restore(
  cluster: TortureCluster,
  backup: Uint8Array,
  rng: Rng,
  report: Report,
): Promise<void> {
  await Promise.all(cluster.datacenters.map((datacenter) => cluster.kill(datacenter)));
  await emptyStores(cluster);
  cluster.stores.rotate();
  const file = join(cluster.folder, "stack.backup");
  writeFileSync(file, backup);
  await epoxy("restore", file, "--store", storeUrl(cluster, 1));
  cluster.heal();
  const runs = cluster.datacenters.map((datacenter) =>
    init(cluster, datacenter, "--wait", "--json"),
  );
  const [outputs] = await Promise.all([Promise.all(runs), crashWhileForming(cluster, rng, report)]);
  const clusterIds = new Set(outputs.map(({ stdout }) => JSON.parse(stdout).clusterId));
  if (clusterIds.size !== 1)
    report.violation(
      `concurrent runs of epoxy init reported the clusters ${[...clusterIds].join(", ")}`,
    );
  await untilSettled(cluster);
}

async function crashWhileForming(
  cluster: TortureCluster,
  rng: Rng,
  { count }: Report,
): Promise<void> {
  await eventually(
    "the first replica exists",
    COMMAND_MS,
    async () => (await clusterAt(cluster, 1)).clusterId !== null,
  );
  await sleep(rng.between(0, 3_000));
  const datacenter = rng.pick(cluster.datacenters);
  await cluster.kill(datacenter, "server", "worker");
  cluster.start(datacenter, "server", "worker");
  count(`init: ${datacenter === 1 ? "the first replica" : "another datacenter"} crashed`);
}

/** Empties one store while the workload runs. */
export async function loseDiskAndRejoin(
  cluster: TortureCluster,
  rng: Rng,
  report: Report,
): Promise<void> {
  await cluster.untilReady(COMMAND_MS);
  const datacenter = rng.pick(cluster.datacenters);
  const { coordinator, replica } = await clusterAt(cluster, datacenter);
  await cluster.kill(datacenter);
  await emptyStores(cluster, [datacenter]);
  cluster.start(datacenter);
  const refusal = await init(cluster, datacenter, "--wait").then(
    ({ stdout }) => stdout,
    (error: Error) => error.message,
  );
  if (!refusal.includes("has lost its data"))
    report.violation(`epoxy init after a lost disk: ${refusal}`);

  const endpoints = cluster.datacenters.flatMap((each) => ["--api", apiUrl(cluster.place(each))]);
  const rejoin = () =>
    epoxy(...endpoints, "members", "rejoin", cluster.place(datacenter).name, "--wait");
  // It is refused until the worker is up.
  await eventually(
    `dc-${datacenter} has rejoined`,
    COMMAND_MS,
    () => rejoin().then(Boolean),
    1_000,
  );
  await untilSettled(cluster);
  report.count(
    `fault: lost disk ${coordinator === replica.id ? "with" : "without"} the coordinator, and rejoin`,
  );
}

function init(cluster: TortureCluster, at: number, ...flags: string[]): ReturnType<typeof epoxy> {
  const listed = cluster.datacenters.map(
    (each) => `${cluster.place(each).name}=${peerUrl(cluster.place(each))}`,
  );
  return epoxy("--api", apiUrl(cluster.place(at)), "init", ...listed, ...flags);
}

export async function clusterAt(cluster: TortureCluster, datacenter: number) {
  return JSON.parse((await cluster.api(datacenter).request("GET", "/v1/cluster")).text);
}

/** Waits until all datacenters vote and serve, and no membership change is in progress. */
export async function untilSettled(cluster: TortureCluster): Promise<void> {
  const isSettled = async () => {
    const { replicas, reconfiguration } = await clusterAt(cluster, 1);
    return (
      reconfiguration?.phase === "settled" &&
      replicas.every(({ status }: { status: string }) => status === "active")
    );
  };
  await eventually(
    "all datacenters vote, and no membership change is in progress",
    COMMAND_MS,
    isSettled,
    300,
  );
  await cluster.untilReady(COMMAND_MS);
}
