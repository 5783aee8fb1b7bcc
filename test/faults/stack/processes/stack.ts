/**
 * Real processes as a `Stack`: servers, workers, Temporal, and Redis or PostgreSQL with the files
 * of deploy/.
 */

import { readFileSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { apiUrl } from "../../../../cli/dev/layout.ts";
import { assembleWithTransport } from "../../../../epoxy-client/src/assemble.ts";
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { systemRuntime } from "../../../../epoxy-client/src/core/runtime.ts";
import type { Agent } from "../../../../epoxy-client/src/transport/http.ts";
import { createAgent } from "../../../../epoxy-client/src/transport/undici-agent.ts";
import type { Rng } from "../../../../sim/random.ts";
import { eventually, scaled } from "../../../support/wait.ts";
import type { Target, TortureCluster } from "../../torture/cluster.ts";
import { cutLinks, slowStore } from "../../torture/faults.ts";
import { countRecoveries } from "../../torture/recovery-counts.ts";
import { clientFactory } from "../clients.ts";
import type { Stack } from "../stack.ts";
import { attempt, insist } from "../workload/work.ts";
import { type Injection, injectDatabaseFaults, killDatabase } from "./database-faults.ts";
import { startGateways } from "./gateways.ts";
import { importer } from "./imports.ts";
import { createLearner } from "./learner.ts";
import { loseDiskAndRejoin, restore, untilSettled } from "./recoveries.ts";
import { createStorage } from "./storage.ts";
import { checkStores } from "./stores.ts";

/** Guards against a hang only. */
const READY_MS = scaled(90_000);

export function createProcessStack(
  cluster: TortureCluster,
  rng: Rng,
  report: Pick<Stack, "violation" | "count">,
  losesDisk: boolean,
): Stack {
  const urls = cluster.datacenters.map((datacenter) => apiUrl(cluster.place(datacenter)));
  const serverUrls = (datacenter: number) =>
    cluster.apis(datacenter).map((_, server) => apiUrl(cluster.place(datacenter), server));
  const serverRng = rng.fork("servers");
  /** Each client has its own order of the servers of a datacenter, so all of them get requests. */
  const endpointsFrom = (first: number) =>
    [...cluster.datacenters.slice(first - 1), ...cluster.datacenters.slice(0, first - 1)].flatMap(
      (datacenter) =>
        serverRng.chance(0.5) ? serverUrls(datacenter) : serverUrls(datacenter).reverse(),
    );
  /** All servers of a datacenter, or in half of the cases one of several. */
  const someServers = (datacenter: number): Target => {
    const { length } = cluster.apis(datacenter);
    return length > 1 && serverRng.chance(0.5)
      ? { server: serverRng.between(0, length - 1) }
      : "server";
  };
  const connect = clientFactory(rng.fork("hedging"), report.count);
  const connectsMs = new Map<string, number>();
  const injection = { rng: rng.fork("databases"), count: report.count };
  let areDatabasesFailing = false;
  let restores = 0;
  const stack: Stack = {
    ...report,
    runtime: systemRuntime,
    storage: createStorage(cluster),
    bulk: { valueBytes: 64 * 1024, keys: 24 },
    learner: createLearner(cluster),
    connect: (first, options) =>
      connect(
        endpointsFrom(first),
        {
          runtime: systemRuntime,
          agent: withSlowConnects(createAgent(), connectsMs),
        },
        options,
      ),
    connectToServer(datacenter) {
      const server = serverRng.between(0, serverUrls(datacenter).length - 1);
      const pid = cluster.pid(datacenter, { server });
      const ports = { runtime: systemRuntime, agent: createAgent() };
      const { client } = assembleWithTransport(
        { endpoints: [serverUrls(datacenter)[server]] },
        ports,
      );
      return {
        client,
        isSameProcess: () => pid !== null && cluster.pid(datacenter, { server }) === pid,
      };
    },
    audit: {
      tokenName: null,
      take() {
        const text = readFileSync(cluster.auditFile, "utf8");
        truncateSync(cluster.auditFile);
        return text;
      },
    },
    startGateways: (datacenters, options) =>
      startGateways(cluster, datacenters.map(endpointsFrom), report, options),
    importKeys: importer(urls, join(cluster.folder, "import"), rng.fork("imports"), report),
    async pause(datacenter, ms) {
      const servers = someServers(datacenter);
      cluster.pause(datacenter, servers);
      await sleep(ms);
      cluster.resume(datacenter, servers);
    },
    async partition(datacenter, ms) {
      const how = rng.pick(["silent", "refused"] as const);
      for (const other of cluster.datacenters.filter((each) => each !== datacenter)) {
        cluster.links.partition(datacenter, other, how);
        cluster.links.partition(other, datacenter, how);
      }
      await sleep(ms);
      cluster.links.heal();
    },
    cutLinks: (links, ms) => cutLinks(cluster, links, ms),
    async slowStore(datacenter, ms, operationMs) {
      await untilStarted(cluster, datacenter);
      await slowStore(cluster, datacenter, ms, operationMs);
    },
    async crash(datacenter, ms) {
      const part = rng.pick(["server", "server", "store", "both"] as const);
      const servers = someServers(datacenter);
      if (part !== "server") await untilStarted(cluster, datacenter);
      await Promise.all([
        part === "store" ? null : cluster.kill(datacenter, servers),
        part === "server" ? sleep(ms) : killStore(cluster, datacenter, ms, injection),
      ]);
      if (part !== "store") cluster.start(datacenter, servers);
    },
    async failDatabases() {
      const datacenters = cluster.datacenters.filter(
        (datacenter) => cluster.stores.databaseOf(datacenter) !== null,
      );
      for (const datacenter of datacenters) await untilStarted(cluster, datacenter);
      const databases = datacenters.flatMap(
        (datacenter) => cluster.stores.databaseOf(datacenter) ?? [],
      );
      areDatabasesFailing = true;
      try {
        await injectDatabaseFaults(databases, injection);
        if (losesDisk) await loseDiskAndRejoin(cluster, rng.fork("lost disk"), report);
      } finally {
        areDatabasesFailing = false;
      }
    },
    areDatabasesFailing: () => areDatabasesFailing,
    async slowConnects(datacenter, ms, connectMs) {
      for (const url of serverUrls(datacenter)) connectsMs.set(url, connectMs);
      await sleep(ms);
      for (const url of serverUrls(datacenter)) connectsMs.delete(url);
    },
    startChanges() {
      const stopCounting = countRecoveries(cluster, report.count);
      const admin = stack.connect(1);
      // Two voters would not survive a lost disk.
      const demoted = rng.chance(0.5) && !losesDisk ? rng.between(2, 3) : null;
      const demoting = demoted === null ? null : attempt(setVoters(admin, `dc-${demoted}`));
      return async () => {
        if (demoting !== null) {
          report.count(`membership change: ${(await demoting).status}`);
          await insist(stack, () => setVoters(admin, null));
        }
        await untilSettled(cluster);
        await stopCounting();
        await admin.close();
      };
    },
    async restore(backup) {
      // The restore destroys the data that the faults may have damaged.
      await checkStores(cluster, report);
      await restore(cluster, backup, rng.fork(`restore ${restores++}`), report);
      report.count(`restore: into ${cluster.stores.kindOf(1)}`);
    },
  };
  return stack;
}

/**
 * A server exits if its store fails while it starts, and no supervisor restarts it here. So a fault
 * of the store waits for this.
 */
async function untilStarted(cluster: TortureCluster, datacenter: number): Promise<void> {
  for (const api of cluster.apis(datacenter))
    await eventually(
      `dc-${datacenter} has started`,
      READY_MS,
      async () => (await api.request("GET", "/healthz")).status > 0,
    );
}

async function killStore(
  cluster: TortureCluster,
  datacenter: number,
  downMs: number,
  injection: Injection,
): Promise<void> {
  const database = cluster.stores.databaseOf(datacenter);
  if (database !== null) return killDatabase(database, downMs, injection);
  await cluster.kill(datacenter, "redis");
  await sleep(downMs);
  cluster.start(datacenter, "redis");
}

/**
 * On loopback a connection opens at once, so this holds a request back for as long as a slow
 * connect would.
 */
function withSlowConnects(agent: Agent, connectsMs: ReadonlyMap<string, number>): Agent {
  return {
    ...agent,
    dispatch(request, progress) {
      const ms = connectsMs.get(new URL(request.url).origin);
      if (ms === undefined) return agent.dispatch(request, progress);
      let abort = (_cause: Error) => {};
      setTimeout(() => {
        abort = agent.dispatch(request, progress);
      }, ms);
      return (cause) => abort(cause);
    },
  };
}

/** @param learner the name of the one member that shall not vote */
async function setVoters(admin: Client, learner: string | null): Promise<void> {
  const { replicas } = await admin.cluster();
  await admin.setReplicas({
    replicas: replicas.map(({ status: _, ...member }) => ({
      ...member,
      voter: member.name !== learner,
    })),
  });
}
