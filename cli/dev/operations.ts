/**
 * Adds, stops and starts datacenters of a running local cluster. These operations do not depend on
 * how the request arrived.
 */

import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { thresholds } from "../../protocol/quorum.ts";
import { UsageError } from "../exit.ts";
import type { LocalCluster, Say } from "./cluster.ts";
import type { Datacenter } from "./datacenter.ts";
import { clientOf } from "./join.ts";
import { type DatacenterPlace, limits, peerUrl } from "./layout.ts";
import { type Operation, OperationError, type Outcome, type Voters } from "./operation-types.ts";
import { type StoreKind, storeTitles } from "./stores.ts";
import { describeDatacenter } from "./view.ts";
import { parseRegion, type Region } from "./wan.ts";

export type Operations = {
  /**
   * Runs one operation at a time, and rejects others meanwhile.
   * @throws OperationError if it is rejected, CommandError if it fails
   */
  run(operation: Operation, say: Say): Promise<Outcome>;
};

type Cluster = Pick<
  LocalCluster,
  "datacenters" | "regions" | "startAnother" | "admit" | "startDatacenter"
>;
type Addition = Extract<Operation, { kind: "add" }>;
type Member = {
  readonly name: string;
  readonly peerUrl: string;
  readonly votes: boolean;
  readonly isCoordinator: boolean;
};
/** `via` is the voter that reported the members, or null if none responded. */
type Membership = { readonly members: readonly Member[]; readonly via: DatacenterPlace | null };

const requestMs = 30_000;

/** @param onDone called after each operation that succeeded */
export function createOperations(
  cluster: Cluster,
  onDone: (operation: Operation, outcome: Outcome) => void = () => undefined,
): Operations {
  let inProgress: Operation | null = null;
  // The last known members, for when all voters are stopped.
  let members: readonly Member[] = cluster.datacenters().map(({ place }) => ({
    name: place.name,
    peerUrl: peerUrl(place),
    votes: place.voter,
    isCoordinator: place.number === 1,
  }));

  async function perform(operation: Operation, say: Say): Promise<Outcome> {
    const membership = (await readMembership(cluster)) ?? { members, via: null };
    members = membership.members;
    const datacenter =
      operation.kind === "add"
        ? await add(cluster, membership, operation, say)
        : await (operation.kind === "stop"
            ? stop(cluster, operation.name)
            : start(cluster, members, operation.name, say));
    const { place } = datacenter;
    if (operation.kind === "add")
      members = [
        ...members,
        { name: place.name, peerUrl: peerUrl(place), votes: true, isCoordinator: false },
      ];
    const region = cluster.regions()?.[place.number - 1];
    const view = await describeDatacenter(datacenter);
    return {
      datacenter: region === undefined ? view : { ...view, region },
      voters: votersOf(cluster, members),
    };
  }

  return {
    async run(operation, say) {
      if (inProgress !== null) {
        const what = inProgress.kind === "add" ? "add" : `${inProgress.kind} ${inProgress.name}`;
        throw new OperationError(
          "busy",
          `another operation is in progress (${what}): try again when it has finished`,
        );
      }
      inProgress = operation;
      try {
        const outcome = await perform(operation, say);
        onDone(operation, outcome);
        return outcome;
      } finally {
        inProgress = null;
      }
    },
  };
}

async function add(
  cluster: Cluster,
  { members, via }: Membership,
  wanted: Addition,
  say: Say,
): Promise<Datacenter> {
  const region = regionOf(cluster, wanted.region);
  const { total, running, quorum, down } = votersOf(cluster, members);
  if (total >= limits.datacenters)
    throw new OperationError(
      "tooManyVoters",
      `the cluster has ${total} voters, which is the maximum`,
    );
  if (running < quorum) {
    const message = `cannot add a datacenter without a quorum: ${running} of ${quantity(total, "voter running", "voters running")}, ${quorum} needed`;
    throw new OperationError("noQuorum", message, down.slice(0, quorum - running));
  }
  const coordinator = members.find((member) => member.isCoordinator && down.includes(member.name));
  if (coordinator !== undefined) {
    const message = `cannot add a datacenter while ${coordinator.name}, which runs the coordinator, is down`;
    throw new OperationError("coordinatorDown", message, [coordinator.name]);
  }
  if (via === null)
    throw new OperationError(
      "noQuorum",
      "cannot add a datacenter, because no voter responds: see the logs",
    );
  const place =
    (await interruptedAdd(cluster, members)) ??
    (await startNext(cluster, members, region, say, wanted.store));
  if (wanted.store !== undefined && wanted.store !== place.store) {
    const message = `an earlier add started ${place.name} with ${storeTitles[place.store]} and did not finish: add it first, without --store`;
    throw new OperationError("badRequest", message);
  }
  await cluster.admit(place, via, say);
  return find(cluster, place.name);
}

function regionOf(cluster: Cluster, name: string | null): Region | undefined {
  if (name === null) return undefined;
  if (cluster.regions() === null)
    throw new OperationError("badRequest", "--region needs a cluster that was started with --wan");
  try {
    return parseRegion(name);
  } catch (error) {
    throw error instanceof UsageError ? new OperationError("badRequest", error.message) : error;
  }
}

/**
 * A datacenter that an earlier `add` started and that does not vote yet. A retry finishes that one
 * instead of starting another.
 */
async function interruptedAdd(
  cluster: Cluster,
  members: readonly Member[],
): Promise<DatacenterPlace | null> {
  const last = cluster.datacenters().at(-1);
  if (last === undefined || !last.place.voter || !isRunning(last)) return null;
  if (members.some(({ name, votes }) => votes && name === last.place.name)) return null;
  const status = (await clusterAt(last.place))?.replica.status;
  return status === "joining" || status === "learning" ? last.place : null;
}

function startNext(
  cluster: Cluster,
  members: readonly Member[],
  region: Region | undefined,
  say: Say,
  store?: StoreKind,
): Promise<DatacenterPlace> {
  const name = `dc-${cluster.datacenters().length + 1}`;
  const taken = members.find((member) => member.name === name);
  if (taken !== undefined)
    throw new OperationError(
      "nameTaken",
      `the next name, ${name}, belongs to the member at ${taken.peerUrl}: remove that member first`,
    );
  return cluster.startAnother(region, say, store);
}

async function stop(cluster: Cluster, name: string): Promise<Datacenter> {
  const datacenter = find(cluster, name);
  if (datacenter.isStopped())
    throw new OperationError("alreadyStopped", `${datacenter.place.name} is already stopped`);
  await datacenter.stop();
  return datacenter;
}

async function start(
  cluster: Cluster,
  members: readonly Member[],
  name: string,
  say: Say,
): Promise<Datacenter> {
  const datacenter = find(cluster, name);
  const { place } = datacenter;
  const { server, worker, store, consul } = datacenter.pids();
  if (
    store !== null &&
    consul !== null &&
    worker.length > 0 &&
    server.length === place.servers.length
  )
    throw new OperationError("alreadyRunning", `${place.name} is already running`);
  // Without a quorum it cannot become ready, and the user must be able to go on and start the next
  // one.
  const { running, quorum, down } = votersOf(cluster, members);
  await cluster.startDatacenter(
    place.number,
    running + Number(down.includes(place.name)) >= quorum,
    say,
  );
  return datacenter;
}

/** @param name such as `dc-3`, or only its number */
function find(cluster: Cluster, name: string): Datacenter {
  const found = cluster
    .datacenters()
    .find(({ place }) => name === place.name || name === String(place.number));
  if (found !== undefined) return found;
  const names = cluster.datacenters().map(({ place }) => place.name);
  throw new OperationError(
    "unknownDatacenter",
    `there is no datacenter ${JSON.stringify(name)}; there are ${names.join(", ")}`,
  );
}

function isRunning(datacenter: Datacenter): boolean {
  const { server, store } = datacenter.pids();
  return store !== null && server.length > 0;
}

/** A voter that the user runs by hand counts as running. */
function votersOf(cluster: Cluster, members: readonly Member[]): Voters {
  const voters = members.filter(({ votes }) => votes);
  const down = cluster
    .datacenters()
    .filter(
      (each) => !isRunning(each) && voters.some((voter) => voter.peerUrl === peerUrl(each.place)),
    )
    .map(({ place }) => place.name);
  // The API reports a leaving learner like a leaving voter, so the count can exceed the limit for a
  // moment.
  const { slow } = thresholds(Math.min(voters.length, limits.datacenters));
  return { total: voters.length, running: voters.length - down.length, quorum: slow, down };
}

/**
 * Queries the cluster, because `epoxy members` may have changed the members. null: no voter
 * responds.
 */
async function readMembership(cluster: Cluster): Promise<Membership | null> {
  for (const { place } of cluster.datacenters().filter(isRunning)) {
    const response = await clusterAt(place);
    if (response?.replica.status !== "active") continue;
    const members = response.replicas.map(({ id, name, peerUrl, status }) => ({
      name,
      peerUrl,
      votes: status === "active" || status === "leaving",
      isCoordinator: id === response.coordinator,
    }));
    return { members, via: place };
  }
  return null;
}

async function clusterAt(place: DatacenterPlace): Promise<ClusterResponse | null> {
  const client = clientOf(place, [0], { timeoutMs: requestMs, maxAttempts: 1 });
  try {
    return await client.cluster();
  } catch (error) {
    if (error instanceof RequestError) return null;
    throw error;
  } finally {
    await client.close();
  }
}
