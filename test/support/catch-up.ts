/**
 * One catch-up of a real replica on the in-memory store, in virtual time. Its two peers serve a
 * generated log and keep committing, so that the cost is that of the returning replica alone.
 */
import { sha256 } from "../../proposals/core/hash.ts";
import type { Store, Transaction } from "../../proposals/ports.ts";
import { assert } from "../../protocol/assert.ts";
import { makeLink } from "../../protocol/chain.ts";
import { frontierWithin } from "../../protocol/frontier.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { PeerReply, PeerRequest } from "../../protocol/messages.ts";
import type { ChainLink, Epoch, ReplicaId } from "../../protocol/types.ts";
import { type Cluster, createCluster } from "../../sim/cluster.ts";
import { type Process, running, type SimDatacenter } from "../../sim/datacenter.ts";
import { createWorld, pause, runUntil, type World } from "../../sim/world.ts";
import { createLog, type Log, type Workload } from "./catch-up-log.ts";

const STORE_MS = 4;
const POLL_MS = 100;
/** The virtual time after which a catch-up counts as stuck. */
const STUCK_MS = { least: 30_000, perInstance: 20 };

export type Backlog = Workload & {
  readonly instances: number;
  /** The peers' commits during the catch-up. */
  readonly perSecond: number;
  /** Whether an epoch has ended after the backlog. */
  readonly endsEpoch?: boolean;
  /** Whether one peer is lost at its third page. */
  readonly losesPeer?: boolean;
  readonly limits?: Partial<Limits>;
};

/**
 * The records that transactions looked up, the ids that scans of open instances returned, and the
 * instances that the peers sent in pages.
 */
type Counts = { lookups: number; listed: number; fetched: number };
export type Cost = Readonly<Counts> & { readonly virtualSeconds: number };

export async function measureCatchUp(backlog: Backlog): Promise<Cost> {
  const world = createWorld("catch-up", { limits: backlog.limits ?? {} });
  const datacenterOpened = (datacenter: SimDatacenter): void =>
    void Object.assign(datacenter, { region: datacenter.number - 1 });
  const watch = { onRequest() {}, onReply() {}, datacenterOpened };
  const options = {
    replicas: 3,
    servers: 1,
    worker: false,
    encodes: true,
    speedup: 1,
    bandwidths: [null],
    isBatched: false,
    watch,
  };
  const cost = await runUntil(world, catchUp(world, createCluster(world, options), backlog));
  assert(cost !== null, `the catch-up failed: ${world.violation?.message}`);
  return cost;
}

async function catchUp(world: World, cluster: Cluster, backlog: Backlog): Promise<Cost> {
  const { instances, perSecond, endsEpoch = false, losesPeer = false } = backlog;
  assert(await cluster.form(), "the cluster did not form");
  for (const driver of cluster.drivers) driver.stopped = true;
  await pause(world, 1_000);
  const [first, second, own] = cluster.datacenters.flatMap((datacenter) => running(datacenter)) as [
    Process,
    Process,
    Process,
  ];
  const executed = async () => (await own.store.read("progress", [""]))[0]?.executed ?? [];
  const previous = (await own.replica.chain()).at(-1) as ChainLink;
  const log = createLog(backlog, {
    owners: [first.replica.report().self as ReplicaId, second.replica.report().self as ReplicaId],
    executed: await executed(),
    epochAt: (index) => (previous.epoch + (endsEpoch && index >= instances ? 1 : 0)) as Epoch,
  });
  const served: Served = { log, length: 0, counts: { lookups: 0, listed: 0, fetched: 0 } };
  await serveLog(first, own, served, Infinity);
  await serveLog(second, own, served, losesPeer ? 2 : Infinity);
  countWork(own, served.counts);
  cluster.faultProfile = { ...cluster.faultProfile, storeMs: STORE_MS };
  const send = (request: PeerRequest) =>
    own.replica.handle({ header: first.replica.header(0), requests: [request] });

  const startMs = world.schedule.nowMs();
  const elapsedMs = (): number => world.schedule.nowMs() - startMs;
  served.length = instances;
  while ((await own.replica.lag()) === 0) await pause(world, POLL_MS);
  const settled = { frontier: log.frontier(instances), listed: [] };
  if (endsEpoch)
    await send({
      kind: "updateConfig",
      links: [makeLink({ ...previous, previous, settled }, sha256)],
    });
  while (
    !frontierWithin(log.frontier(Math.max(instances, served.length - perSecond)), await executed())
  ) {
    assert(
      elapsedMs() < STUCK_MS.least + STUCK_MS.perInstance * instances,
      "the replica does not catch up",
    );
    while (served.length < instances + (elapsedMs() * perSecond) / 1_000)
      void send({ kind: "commit", ...log.at(served.length++) });
    await pause(world, POLL_MS);
  }
  return {
    ...served.counts,
    virtualSeconds: elapsedMs() / 1_000,
  };
}

type Served = { readonly log: Log; length: number; readonly counts: Counts };

/** Stops the peer's replica, and replies in its place until it has served `pagesMax` pages. */
async function serveLog(
  peer: Process,
  own: Process,
  served: Served,
  pagesMax: number,
): Promise<void> {
  const { header } = await peer.replica.handle({ header: own.replica.header(0), requests: [] });
  await peer.replica.stop();
  let pages = 0;
  const replyTo = (request: PeerRequest): PeerReply => {
    const executed = served.log.frontier(served.length);
    if (request.kind === "sync")
      return {
        ...request,
        kind: "syncOk",
        executed,
        advertisedFloor: executed,
        seenCounter: 0,
        seenIncarnation: "",
      };
    if (request.kind !== "downloadInstances")
      return { kind: "refused", code: "notReady", message: "this peer only serves its log" };
    if (++pages > pagesMax) peer.kill("it is lost");
    const instances = request.ranges.flatMap((range) => served.log.inRange(range, served.length));
    served.counts.fetched += instances.length;
    return { kind: "instances", instances };
  };
  peer.replica.handle = async ({ requests }) => ({ header, replies: requests.map(replyTo) });
}

function countWork({ store, datacenter }: Process, counts: Counts): void {
  const { transact } = store;
  const counting = (tx: Transaction): Transaction => ({
    ...tx,
    get(kind, id) {
      counts.lookups++;
      return tx.get(kind, id);
    },
  });
  const counted: Pick<Store, "transact"> = {
    transact: (step, options) => transact((tx) => step(counting(tx)), options),
  };
  Object.assign(store, counted);
  // The replica has its own copy of `openInstances`, so the scans are counted at the disk.
  const { open } = datacenter.disk;
  open.slice = (from, to) => {
    const ids: string[] = Array.prototype.slice.call(open, from, to);
    counts.listed += ids.length;
    return ids;
  };
}
