/**
 * Epoxy as it is deployed: the build, a worker beside each server, Temporal, a peer secret, and
 * Redis with the files of deploy/redis, or PostgreSQL.
 */
import { randomBytes } from "node:crypto";
import { type LocalCluster, startCluster } from "../../cli/dev/cluster.ts";
import { clientOf, until } from "../../cli/dev/join.ts";
import { apiUrl, type DatacenterPlace, peerUrl, storeUrl } from "../../cli/dev/layout.ts";
import { lastCause } from "../../cli/dev/logs.ts";
import type { StoreKind } from "../../cli/dev/stores.ts";
import type { Died } from "../../cli/dev/supervised.ts";
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { untilReady } from "../paired/ready.ts";
import type { Scope } from "../paired/run.ts";
import { describeDatabase, signalAll } from "../stores/paused-cluster.ts";
import { readActivity } from "./activity.ts";
import type { Cluster, ClusterPlan } from "./cluster.ts";
import { type Build, launcherOf } from "./programs.ts";

/** Only guards against a hang. */
const hangTimeoutMs = 180_000;
/**
 * A worker takes a pause for an outage of Temporal. After its next probe it restarts, which costs
 * about half a second of CPU time.
 */
const resumeMs = 2_000;
const patient = { timeoutMs: 60_000, maxAttempts: 100 };

export async function startEpoxy(
  scope: Scope,
  build: Build,
  store: StoreKind,
  { members, port, onIncident }: ClusterPlan,
): Promise<Cluster> {
  const { signal } = scope;
  const epoxy = launcherOf(build);
  const onDied = ({ name, how, tail }: Died) =>
    onIncident(`${name} died (${how}): ${lastCause(tail)}`);
  const cluster = await scope.acquire(
    startCluster(
      {
        datacenters: members,
        port,
        epoxy,
        stores: [store],
        peerSecret: randomBytes(32).toString("hex"),
        restart: true,
        signal,
      },
      { onDied },
    ),
    (started) => {
      signalAll(started, "SIGCONT");
      return started.stop();
    },
  );
  const places = cluster.layout.datacenters;
  const first = places[0] as DatacenterPlace;
  const endpoints = places.map((place) => apiUrl(place));
  const { format, replicas } = await viewAt(first);
  const idOf = (place: DatacenterPlace) => replicas.find(({ name }) => name === place.name)?.id;
  const serverPids = (): number[] => cluster.datacenters().flatMap((each) => each.pids().server);
  return {
    store: "epoxy",
    version: `Epoxy at ${build.commit} (cluster format ${format}, ${await describeDatabase(store, storeUrl(first))})`,
    endpoints,
    peers: places.map((place) => ({
      target: new URL(peerUrl(place)).host,
      header: `epoxy-from: ${idOf(place)}`,
    })),
    resumeMs,
    pids: () => pidsOf(cluster),
    serverPids,
    diskPid: (member) => cluster.datacenters()[member]?.pids().store ?? null,
    activity: () => readActivity(endpoints, serverPids()).catch(() => null),
    signal: (name) => signalAll(cluster, name),
    kill: (member) => cluster.killDatacenter(member + 1),
    restart: (member) => cluster.reviveDatacenter(member + 1),
    untilReady: () => untilReady(endpoints, signal),
    leader: async () => null,
    setPeerUrls: (urls) => setPeerUrls(places, urls, signal),
  };
}

function pidsOf(cluster: LocalCluster): ReturnType<Cluster["pids"]> {
  const members = cluster.datacenters().map((each) => each.pids());
  return {
    store: members
      .flatMap(({ server, worker, store }) => [...server, ...worker, store])
      .filter((pid) => pid !== null),
    temporal: [cluster.temporal.pid()].filter((pid) => pid !== null),
  };
}

/** A change of addresses restarts no process, so the servers stay warm. */
async function setPeerUrls(
  places: readonly DatacenterPlace[],
  urls: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const first = places[0] as DatacenterPlace;
  const urlOf = (name: string) => urls[places.findIndex((place) => place.name === name)];
  const replicas = (await viewAt(first)).replicas.map(({ id, name, apiUrl }) => ({
    id,
    name,
    apiUrl,
    peerUrl: urlOf(name),
  }));
  const client = clientOf(first, [0], patient);
  await client.setReplicas({ replicas }).finally(() => client.close());
  for (const place of places) {
    await until({ deadlineMs: performance.now() + hangTimeoutMs, signal }, async () =>
      (await viewAt(place)).replicas.every(({ name, peerUrl }) => peerUrl === urlOf(name)),
    );
  }
}

function viewAt(place: DatacenterPlace): Promise<ClusterResponse> {
  const client = clientOf(place, [0], patient);
  return client.cluster().finally(() => client.close());
}
