/**
 * The failure detector: each peer's reachability, round-trip time and last reported state, as this
 * process has observed them. A peer's entry is created on first use, and dropped with its address.
 * A peer is suspected until its first reply.
 *
 * Within one incarnation, a peer's counter never decreases here, so that a rollback of its storage
 * shows. Only the counters and the reports survive a restart (peer-counters.ts, sync/reports.ts).
 */

import { isReceivingSnapshot, linkOf } from "../../protocol/chain.ts";
import { maxFrontier } from "../../protocol/frontier.ts";
import type { ReplicaStatus, SyncState } from "../../protocol/messages.ts";
import type { MemberReport, ReplicaId } from "../../protocol/types.ts";
import type { PeerResponse, Ports } from "../ports.ts";
import type { Identity } from "./identity-cache.ts";
import { about } from "./log-subject.ts";
import type { Writable } from "./writable.ts";

/**
 * The code with which members refuse a removed replica: it may have missed its own removal
 * (RECONFIGURE 16).
 */
export const REMOVED = "removed";
/**
 * The code with which a member refuses an unknown sender: one that is new, or was added while the
 * member was offline. The member still accepts new links of the chain from it.
 */
export const UNKNOWN = "unknownMember";

const REFUSAL_LOG_EVERY_MS = 600_000;
const HEARTBEATS_KEPT = 8;

export type Peer = {
  readonly lastSeenMs: number | null;
  /** When its last message with requests arrived at this process. */
  readonly lastRequestMs: number | null;
  /** The last few gaps between such messages that exceeded the heartbeat interval. */
  readonly requestGaps: readonly { readonly excessMs: number; readonly endMs: number }[];
  /** When the first heartbeat after its last reply was sent. Null if there was none. */
  readonly awaitedSinceMs: number | null;
  readonly roundTripMs: number | null;
  /** The round trips of the last few heartbeats. */
  readonly heartbeatsMs: readonly number[];
  readonly epoch: number;
  readonly status: ReplicaStatus | null;
  readonly incarnation: string;
  readonly counter: number;
  /**
   * Its latest sync state, and the one before (initially the same). Commits that it had executed by
   * the previous sync can no longer be in flight, so this replica must fetch those that it lacks.
   */
  readonly sync: SyncState | null;
  readonly previousSync: SyncState | null;
  /**
   * When `previousSync` was last replaced. Null if the peer has sent no sync since
   * `invalidateSyncs`.
   */
  readonly syncMs: number | null;
  /**
   * Whether it refused the last heartbeat. It does so while it does not vote, although it still
   * acknowledges commits.
   */
  readonly isSuspended: boolean;
  /** When a reply to a heartbeat last showed that it was not left behind. */
  readonly withinLogMs: number | null;
  /**
   * The highest epoch and advertised floor that it is known to have reached, also through other
   * members (TRUNCATION step 10).
   */
  readonly reported: Pick<MemberReport, "epoch" | "floor">;
  /** The capacity of its store, as it last reported it. 0 if it is unknown. */
  readonly capacityBytes: number;
  /** Why it refuses this replica's requests, as last logged. */
  readonly refusal: { readonly why: string; readonly atMs: number } | null;
  /** When its syncs began to fail, and whether that has been logged. Null while it is reachable. */
  readonly outage: { readonly sinceMs: number; readonly isLogged: boolean } | null;
};

export type HealthTracker = {
  readonly all: ReadonlyMap<ReplicaId, Peer>;
  get(id: ReplicaId): Peer | undefined;
  getOrAdd(id: ReplicaId): Peer;
  remove(id: ReplicaId): void;
  /**
   * Updates the failure detector with a peer's reply. Incoming requests do not count, because only
   * a reply proves that the link works both ways. Nor does a refusal, since that peer cannot help a
   * quorum: its store is down, its voting is suspended, or it does not know us.
   *
   * @param roundTripMs null if the request's duration is not a measure of network latency
   * @returns false if the reply comes from another replica or incarnation than expected, and must
   *   be ignored
   */
  recordReply(id: ReplicaId, response: PeerResponse, roundTripMs: number | null): boolean;
  recordRequest(id: ReplicaId): void;
  recordHeartbeatSent(id: ReplicaId): void;
  /**
   * Records a failed sync. Once the peer is suspected, the reason is logged, once for each outage.
   */
  recordFailure(id: ReplicaId, why: string): void;
  /**
   * Logs that a peer is up but refuses this replica. Nothing else here would reveal a wrong secret,
   * clock or cluster.
   */
  recordRefusal(id: ReplicaId, why: string): void;
  /**
   * Records a peer's incarnation and transaction counter, to detect a rollback of its storage
   * (spec/decisions/0019).
   */
  recordStorage(id: ReplicaId, incarnation: string, counter: number): void;
  /** Records the sync state from a peer's request or reply. */
  recordSync(id: ReplicaId, sync: SyncState): void;
  recordSuspension(id: ReplicaId, isSuspended: boolean): void;
  recordWithinLog(id: ReplicaId): void;
  recordReported(id: ReplicaId, reported: Peer["reported"]): void;
  recordCapacity(id: ReplicaId, capacityBytes: number): void;
  /**
   * Every voter of a new epoch has a complete snapshot, even if it has not reported that yet. Its
   * next reply has its real epoch.
   */
  markVoters(voters: readonly ReplicaId[]): void;
  /**
   * Called when this replica's storage may have been replaced. Earlier syncs no longer count
   * towards verifying it.
   */
  invalidateSyncs(): void;
};

type Dependencies = Pick<Ports, "clock" | "log" | "limits"> & { readonly identity: Identity };
type Table = Dependencies & { readonly all: Map<ReplicaId, Writable<Peer>> };

export function createHealthTracker({ clock, log, limits, identity }: Dependencies): HealthTracker {
  const all = new Map<ReplicaId, Writable<Peer>>();
  const table: Table = { clock, log, limits, identity, all };
  const startMs = clock.monotonicMs();
  return {
    all,
    get: (id) => all.get(id),
    getOrAdd: (id) => getOrAdd(table, id),
    remove: (id) => void all.delete(id),
    recordReply: (id, response, roundTripMs) => recordReply(table, id, response, roundTripMs),
    recordRequest(id) {
      const peer = getOrAdd(table, id);
      const endMs = clock.monotonicMs();
      const excessMs = endMs - (peer.lastRequestMs ?? startMs) - limits.syncEveryMs;
      if (excessMs > 0)
        peer.requestGaps = [...peer.requestGaps, { excessMs, endMs }].slice(-HEARTBEATS_KEPT);
      peer.lastRequestMs = endMs;
    },
    recordHeartbeatSent(id) {
      const peer = all.get(id);
      if (peer !== undefined) peer.awaitedSinceMs ??= clock.monotonicMs();
    },
    recordFailure: (id, why) => recordFailure(table, id, why),
    recordRefusal: (id, why) => recordRefusal(table, id, why),
    recordStorage: (id, incarnation, counter) =>
      recordStorage(getOrAdd(table, id), incarnation, counter),
    recordSync: (id, sync) => recordSync(table, id, sync),
    recordSuspension(id, isSuspended) {
      getOrAdd(table, id).isSuspended = isSuspended;
    },
    recordWithinLog(id) {
      getOrAdd(table, id).withinLogMs = clock.monotonicMs();
    },
    recordReported: (id, reported) => recordReported(getOrAdd(table, id), reported),
    recordCapacity(id, capacityBytes) {
      getOrAdd(table, id).capacityBytes = capacityBytes;
    },
    markVoters(voters) {
      for (const id of voters) {
        const peer = all.get(id);
        if (peer !== undefined && isReceivingSnapshot(peer)) peer.epoch = 1;
      }
    },
    invalidateSyncs() {
      for (const peer of all.values()) peer.syncMs = null;
    },
  };
}

function getOrAdd({ all }: Table, id: ReplicaId): Writable<Peer> {
  let peer = all.get(id);
  if (peer === undefined) {
    peer = {
      lastSeenMs: null,
      lastRequestMs: null,
      requestGaps: [],
      awaitedSinceMs: null,
      roundTripMs: null,
      heartbeatsMs: [],
      epoch: 0,
      status: null,
      incarnation: "",
      counter: 0,
      sync: null,
      previousSync: null,
      syncMs: null,
      isSuspended: false,
      withinLogMs: null,
      reported: { epoch: 0, floor: [] },
      capacityBytes: 0,
      refusal: null,
      outage: null,
    };
    all.set(id, peer);
  }
  return peer;
}

function recordReply(
  table: Table,
  id: ReplicaId,
  { header, reply }: PeerResponse,
  roundTripMs: number | null,
): boolean {
  const { clock, log, limits, identity } = table;
  const member = identity.members?.members.find((one) => one.id === id);
  const registered = member?.incarnation ?? null;
  // The peer's store has no identity: it is joining, or its database was emptied. The reply says
  // nothing about its earlier storage.
  if (header.from === 0) {
    // Some processes of a joining replica may not have read their identity yet. They still report
    // the registered incarnation.
    if (registered !== null && registered !== header.incarnation) reportLostStorage(table, id);
    return true;
  }
  if (header.from !== id || (registered !== null && registered !== header.incarnation))
    return false;
  const peer = getOrAdd(table, id);
  if (reply.kind !== "refused") {
    peer.lastSeenMs = clock.monotonicMs();
    peer.awaitedSinceMs = null;
    if (peer.outage?.isLogged === true)
      about(log, { peer: id }).info({}, `replica ${id} is heard again`);
    peer.outage = null;
  } else if (reply.code === REMOVED && !identity.removed) {
    identity.markRemoved();
    log.error({}, "the other members say that this replica was removed from the cluster");
  }
  // A paused process may measure minutes. Without this cap the moving average would take as long to
  // recover.
  if (roundTripMs !== null) {
    const sampleMs = Math.min(roundTripMs, limits.peerTimeoutMs);
    peer.roundTripMs =
      peer.roundTripMs === null ? sampleMs : peer.roundTripMs * 0.8 + sampleMs * 0.2;
    if (reply.kind === "syncOk")
      peer.heartbeatsMs = [...peer.heartbeatsMs, sampleMs].slice(-HEARTBEATS_KEPT);
  }
  peer.epoch = header.epoch;
  peer.status = header.status;
  recordStorage(peer, header.incarnation, header.counter);
  return true;
}

/**
 * A voter whose database was emptied cannot know that it once had an identity, so its peers log the
 * loss.
 */
function reportLostStorage(table: Table, id: ReplicaId): void {
  const peer = getOrAdd(table, id);
  const { replica, chain } = table.identity;
  if (
    peer.status === "joining" ||
    replica === null ||
    linkOf(chain, replica.epoch)?.voters.includes(id) !== true
  )
    return;
  peer.status = "joining";
  about(table.log, { peer: id }).error(
    {},
    "this voter responds from an empty Redis or PostgreSQL: its votes are lost, and it must not vote again. Run epoxy members rejoin with its name",
  );
}

function recordFailure(table: Table, id: ReplicaId, why: string): void {
  const peer = getOrAdd(table, id);
  const nowMs = table.clock.monotonicMs();
  const { suspectMs } = table.limits;
  peer.outage ??= { sinceMs: nowMs, isLogged: false };
  const isSuspected = peer.lastSeenMs === null || peer.lastSeenMs < nowMs - suspectMs;
  if (peer.outage.isLogged || nowMs - peer.outage.sinceMs < suspectMs || !isSuspected) return;
  about(table.log, { peer: id }).warn({}, `replica ${id} is not heard: ${why}`);
  peer.outage = { ...peer.outage, isLogged: true };
}

function recordRefusal(table: Table, id: ReplicaId, why: string): void {
  const peer = getOrAdd(table, id);
  const nowMs = table.clock.monotonicMs();
  // If only one of several servers behind the address refuses, refusals and replies alternate. So
  // the same reason is rate-limited.
  if (peer.refusal?.why === why && nowMs - peer.refusal.atMs < REFUSAL_LOG_EVERY_MS) return;
  about(table.log, { peer: id }).warn(
    {},
    `replica ${id} refuses the requests of this replica: ${why}`,
  );
  peer.refusal = { why, atMs: nowMs };
  // Suppress the line about an unreachable peer, which would have the same cause.
  peer.outage = { sinceMs: nowMs, isLogged: true };
}

function recordStorage(peer: Writable<Peer>, incarnation: string, counter: number): void {
  peer.counter = peer.incarnation === incarnation ? Math.max(peer.counter, counter) : counter;
  peer.incarnation = incarnation;
}

function recordSync(table: Table, id: ReplicaId, sync: SyncState): void {
  const peer = getOrAdd(table, id);
  const now = table.clock.monotonicMs();
  // Both sides send syncs, perhaps from several processes. `previousSync` must still be about one
  // interval old.
  if (peer.syncMs === null || now - peer.syncMs >= table.limits.syncEveryMs / 2) {
    // The first sync is its own predecessor: commits of what the peer had executed by then are not
    // in flight to this process.
    peer.previousSync = peer.sync ?? sync;
    peer.syncMs = now;
  }
  peer.sync = sync;
  recordReported(peer, { epoch: peer.epoch, floor: sync.advertisedFloor });
}

function recordReported(peer: Writable<Peer>, { epoch, floor }: Peer["reported"]): void {
  peer.reported = {
    epoch: Math.max(peer.reported.epoch, epoch),
    floor: maxFrontier([peer.reported.floor, floor]),
  };
}
