/**
 * A cluster as activities see it, in memory: datacenters that can be unreachable, a members key and
 * a chain of voters. It stands where `Replica` stands, so the real activities and the real
 * workflows run; consensus itself has its own tests.
 */
import type { Replica, ReplicaReport } from "../../../proposals/api.ts";
import { PeerUnreachable } from "../../../proposals/ports.ts";
import { EpoxyError } from "../../../protocol/errors.ts";
import { decodeMembers, encodeMembers } from "../../../protocol/members.ts";
import type { ChainLink, Epoch, Member, Members, ReplicaId } from "../../../protocol/types.ts";

export type FakeCluster = {
  clusterId: string;
  members: Members;
  readonly chain: { readonly epoch: number; readonly voters: readonly number[] }[];
  /** Peer URLs that do not respond. */
  readonly down: Set<string>;
  /** Datacenters whose servers respond, and whose Temporal does not. */
  readonly withoutTemporal: Set<number>;
  /** Status reports that get lost on their way. */
  loseReports: number;
  /** The health check response of a joining server, by URL. The default is an empty store. */
  readonly stores: Map<string, { clusterId: string; replica: number; incarnation: string }>;
  /** Milliseconds that a change of members takes. */
  consensusMs: number;
  /** Sees what a change of members would write, and delays the change until it resolves. */
  beforeChange?: (next: Members) => Promise<void>;
  /** Milliseconds that a change of voters takes. */
  changeMs: number;
  /**
   * The number of changes of voters that are refused because too few of the next voters are
   * reachable yet.
   */
  voterChangesAway: number;
  /** The datacenters that got BeginLearning, in order. */
  readonly learning: {
    readonly id: number;
    readonly learnId: string;
    readonly sources: readonly number[];
  }[];
  readonly forwarded: { readonly name: string; readonly argument: unknown }[];
  onLearn: ((id: number, learnId: string) => void) | null;
  voters(): readonly number[];
};

export function createFakeCluster(ids: readonly number[]): FakeCluster {
  const members = {
    coordinator: ids[0],
    nextId: Math.max(...ids) + 1,
    members: ids.map((id) => fakeMember(id)),
    removed: [],
  } as unknown as Members;
  const cluster: FakeCluster = {
    clusterId: "c1",
    members,
    chain: [{ epoch: 1, voters: ids }],
    down: new Set(),
    withoutTemporal: new Set(),
    loseReports: 0,
    stores: new Map(),
    consensusMs: 0,
    changeMs: 5,
    voterChangesAway: 0,
    learning: [],
    forwarded: [],
    onLearn: null,
    voters: () => cluster.chain.at(-1)?.voters ?? [],
  };
  return cluster;
}

export function newMember(id: number): { name: string; peerUrl: string; apiUrl: string } {
  return {
    name: `dc-${id}`,
    peerUrl: `http://10.0.0.${id}:7111`,
    apiUrl: `http://10.0.0.${id}:7110`,
  };
}

function fakeMember(id: number): Member {
  return {
    ...newMember(id),
    id: id as ReplicaId,
    voter: true,
    incarnation: `store-${id}`,
    leaving: false,
  };
}

/** The replica of datacenter `self` in this cluster. */
export function fakeReplica(cluster: FakeCluster, self: number): Replica {
  const quorum = () => {
    const alive = cluster.voters().filter((id) => !cluster.down.has(newMember(id).peerUrl));
    if (alive.length <= cluster.voters().length / 2)
      throw new EpoxyError(
        "noQuorum",
        `${alive.length} of ${cluster.voters().length} voters answer; no quorum`,
      );
  };
  const reachable = (url: string) => {
    if (cluster.down.has(url)) throw new PeerUnreachable(`connect ECONNREFUSED ${url}`);
  };
  const report = () =>
    ({
      status: "active",
      clusterId: cluster.clusterId,
      self,
      epoch: cluster.chain.length,
      voters: cluster.voters(),
      members: cluster.members,
      peers: cluster.members.members
        .filter((m) => m.id !== self)
        .map((m) => ({ id: m.id, reachable: !cluster.down.has(m.peerUrl), lag: 7 })),
    }) as unknown as ReplicaReport;
  const offered: Partial<Replica> = {
    report,
    chain: async () => [...cluster.chain] as unknown as readonly ChainLink[],
    async changeMembers(change) {
      quorum();
      if (cluster.consensusMs > 0)
        await new Promise((resolve) => setTimeout(resolve, cluster.consensusMs));
      await cluster.beforeChange?.(change(cluster.members) ?? cluster.members);
      // Through its text, as the replicas have it: what they cannot read is no members key.
      cluster.members = decodeMembers(encodeMembers(change(cluster.members) ?? cluster.members));
      return cluster.members;
    },
    async changeVoters(voters, { onPhase, signal }) {
      if (cluster.voterChangesAway > 0) {
        cluster.voterChangesAway -= 1;
        throw new EpoxyError("noQuorum", "of the next voters too few are there", { away: voters });
      }
      for (const phase of ["freezing", "closing", "draining", "activating"] as const) {
        quorum();
        onPhase?.(phase);
        await new Promise((resolve) => setTimeout(resolve, cluster.changeMs / 4));
        if (signal?.aborted) throw new EpoxyError("noQuorum", "given up");
      }
      if (JSON.stringify(cluster.voters()) !== JSON.stringify(voters))
        cluster.chain.push({ epoch: cluster.chain.length + 1, voters });
      return cluster.chain.length as Epoch;
    },
    async healthCheck(url) {
      reachable(url);
      const store = cluster.stores.get(url) ?? {
        clusterId: "",
        replica: 0,
        incarnation: `store-at-${url}`,
      };
      return { ...store, replica: store.replica as ReplicaId, status: "joining", build: "test" };
    },
    reportLearned: async () => false,
    async requestLearning({ id, url, learnId, sources }) {
      reachable(url);
      cluster.stores.set(url, {
        clusterId: cluster.clusterId,
        replica: id,
        incarnation: cluster.stores.get(url)?.incarnation ?? `store-at-${url}`,
      });
      cluster.learning.push({ id, learnId, sources });
      if (cluster.loseReports > 0) cluster.loseReports -= 1;
      else cluster.onLearn?.(id, learnId);
    },
    async cancelLearning({ id }) {
      if (cluster.withoutTemporal.has(id))
        throw new EpoxyError(
          "internal",
          "this replica could not handle the request; its log says why",
        );
    },
    async coordinatorRequest(name, argument) {
      cluster.forwarded.push({ name, argument });
      return { generation: 1, id: 0 };
    },
  };
  return offered as Replica;
}
