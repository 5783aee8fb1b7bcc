import { fixedLimits } from "../../protocol/limits.ts";
import { decodeMembers } from "../../protocol/members.ts";
import type { RequestHeader } from "../../protocol/messages.ts";
import type { ChainLink, Change, Members, ReplicaState } from "../../protocol/types.ts";
import type { Addressed } from "../api.ts";
import type { Ports } from "../ports.ts";
import type { Writable } from "./writable.ts";

/**
 * This replica's identity, config chain and members, as this process last read them. The cache
 * serves to choose peers and to refuse requests early. Another process of this replica may have
 * written newer state, so every decision that safety depends on is made again inside a transaction.
 */
export type Identity = {
  /** Null while this replica is joining. */
  readonly replica: ReplicaState | null;
  readonly chain: readonly ChainLink[];
  /** The members as executed here. Null until this replica has a complete snapshot. */
  readonly members: Members | null;
  /** The version of the members key that `members` comes from, or 0. */
  readonly membersVersion: number;
  /** The id of this replica's storage. It is a random placeholder until the store has one. */
  readonly incarnation: string;
  /**
   * Whether members have refused this replica as removed. It may never execute its removal, because
   * members send it nothing more.
   */
  readonly removed: boolean;
  /**
   * When this process last read the identity from the store. A successful sync reply implies that
   * the store is reachable.
   */
  readonly loadedMs: number;
  /**
   * The requests for a member that arrived while the store had no identity. Null if there were
   * none, or it has one now.
   */
  readonly addressed: (Omit<Addressed, "agoMs"> & { readonly atMs: number }) | null;
  /** Caches the records that were just read from the store. */
  update(replica: ReplicaState | null, chain: readonly ChainLink[]): void;
  setMembers(members: Members | null, version: number): void;
  /** Follows writes to the members key, which is replicated like any other key. */
  onExecuted(change: Change): void;
  setIncarnation(incarnation: string): void;
  markRemoved(): void;
  /** Remembers a request that arrived while the store has no identity (RECONFIGURE step 0a). */
  recordAddressed(header: RequestHeader): void;
};

type Dependencies = Pick<Ports, "clock" | "random"> & {
  /**
   * Called when the members or the chain have changed, and with them perhaps the addresses of
   * peers.
   */
  readonly onMembersChanged: () => void;
};

export function createIdentity({ clock, random, onMembersChanged }: Dependencies): Identity {
  const identity: Writable<Identity> = {
    replica: null,
    chain: [],
    members: null,
    membersVersion: 0,
    incarnation: random.id(),
    removed: false,
    loadedMs: clock.monotonicMs(),
    addressed: null,
    update(replica, chain) {
      const isNewChain = chain.length !== identity.chain.length;
      identity.loadedMs = clock.monotonicMs();
      identity.replica = replica;
      identity.chain = chain;
      if (replica !== null) {
        identity.incarnation = replica.incarnation;
        identity.addressed = null;
      }
      if (isNewChain) onMembersChanged();
    },
    setMembers(members, version) {
      identity.membersVersion = version;
      identity.members = members;
      onMembersChanged();
    },
    onExecuted({ writes }) {
      for (const write of writes) {
        if (
          write.kind !== "value" ||
          write.id !== "" ||
          write.record === null ||
          write.record.value === null
        )
          continue;
        // Executions may be reported out of order.
        if (write.record.version > identity.membersVersion)
          identity.setMembers(decodeMembers(write.record.value), write.record.version);
      }
    },
    setIncarnation(incarnation) {
      identity.incarnation = incarnation;
    },
    markRemoved() {
      identity.removed = true;
    },
    recordAddressed({ clusterId, from, to }) {
      // A health check names no receiver, and says nothing about membership.
      if (clusterId === "" || to === 0) return;
      const others =
        identity.addressed?.clusterId === clusterId
          ? identity.addressed.senders.filter((id) => id !== from)
          : [];
      identity.addressed = {
        clusterId,
        id: to,
        senders: [...others, from].slice(-fixedLimits.membersMax),
        atMs: clock.monotonicMs(),
      };
    },
  };
  return identity;
}
