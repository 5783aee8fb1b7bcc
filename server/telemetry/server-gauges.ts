/**
 * The gauges that only servers have: a worker times no leases, serves no watchers and does not
 * measure the store.
 */

import type { Registry } from "prom-client";
import type { ReplicaReport } from "../../proposals/api.ts";
import { isReceivingSnapshot } from "../../protocol/chain.ts";
import type { Limits } from "../../protocol/limits.ts";
import { thresholds } from "../../protocol/quorum.ts";
import type { StoreUsage } from "../../store/database.ts";
import { addGauges, type Sample } from "./gauge.ts";

/** A config file may have thousands of tokens, and each would be a time series. */
const TOKEN_SERIES_MAX = 20;

export type ServerState = {
  readonly limits: Pick<Limits, "leasesMax" | "longLeasesMax" | "watchersMax">;
  readonly report: () => ReplicaReport;
  readonly storeTakesWrites: () => boolean;
  /** The last measurements of the store. Null until the first has succeeded. */
  readonly usage: () => StoreUsage | null;
  readonly keys: () => number | null;
  /** The setting `storeCapacity`. */
  readonly capacityBytes: number | null;
  /** The setting as this process started with it. */
  readonly changesAgeMaxMs?: number | null;
  readonly workers: () => number | null;
  readonly watchers: () => number;
  readonly watchersByToken: () => ReadonlyMap<string, number>;
  readonly lastBackupMs: () => number | null;
};

export function addServerGauges(registry: Registry, state: ServerState): void {
  const { limits, report, usage } = state;
  addGauges(registry, [
    {
      name: "epoxy_failures_tolerated",
      help: "Voters that this server can count on, minus the size of a quorum. At 0 the next failure stops writes; below 0 they have stopped.",
      read: () => failuresTolerated(report(), state.storeTakesWrites()),
    },
    {
      name: "epoxy_learner",
      help: "1 while this datacenter is a member that does not vote. It takes no proposals, so `epoxy_ready` is 0.",
      read: () => (report().status === "learning" ? 1 : 0),
    },
    {
      name: "epoxy_member_learner",
      help: "For each member, including this one: 1 if it is a learner that is to stay one, and 0 if it votes or is to vote.",
      labels: ["member", "member_name"],
      read() {
        const { members, voters } = report();
        return (members?.members ?? []).map(({ id, name, voter }) => ({
          labels: { member: String(id), member_name: name },
          value: voter || voters.includes(id) ? 0 : 1,
        }));
      },
    },
    {
      name: "epoxy_workers",
      help: "Workers of this datacenter that have a recent heartbeat in its store. Missing while a worker may still be starting with this server.",
      read: state.workers,
    },
    {
      name: "epoxy_store_used_bytes",
      help: "The memory that Redis counts against its maxmemory, or the disk space of the replica's tables and indexes in PostgreSQL.",
      read: () => usage()?.usedBytes ?? null,
    },
    {
      name: "epoxy_store_capacity_bytes",
      help: "The lower of the setting `storeCapacity` and the maxmemory of Redis. Missing if neither is set.",
      read() {
        const known = [state.capacityBytes, usage()?.capacityBytes ?? null].filter(
          (bytes) => bytes !== null,
        );
        return known.length === 0 ? null : Math.min(...known);
      },
    },
    {
      name: "epoxy_changes_age_max_seconds",
      help: "The maximum age of deleted and overwritten values that this server applies. 0 if it has none.",
      read: () => (state.changesAgeMaxMs ?? 0) / 1_000,
    },
    {
      name: "epoxy_change_stream_bytes",
      help: "The part of the store that is the change stream, including deleted values: its entries in Redis, or its table and index in PostgreSQL.",
      read: () => usage()?.changesBytes ?? null,
    },
    {
      name: "epoxy_redis_aof_bytes",
      help: "The size of the append-only file of Redis. Missing with PostgreSQL.",
      read: () => usage()?.aof?.bytes ?? null,
    },
    {
      name: "epoxy_redis_aof_rewrite_failures",
      help: "Consecutive failed rewrites of the append-only file of Redis. 0 once a rewrite succeeds. Missing with PostgreSQL.",
      read: () => usage()?.aof?.rewriteFailures ?? null,
    },
    {
      name: "epoxy_keys",
      help: "Keys in this datacenter, without deleted ones, as of the last count. Missing until the first count.",
      read: () => state.keys() ?? report().keys,
    },
    {
      name: "epoxy_last_backup_timestamp_seconds",
      help: "When the last confirmed backup of this datacenter began. 0 if it has had none.",
      read() {
        const takenAtMs = state.lastBackupMs();
        return takenAtMs === null ? null : takenAtMs / 1_000;
      },
    },
    {
      name: "epoxy_leases",
      help: "Live leases of the cluster with a TTL of at most an hour.",
      read: () => report().leases,
    },
    {
      name: "epoxy_leases_limit",
      help: "The number of leases at which new ones are refused.",
      read: () => limits.leasesMax,
    },
    {
      name: "epoxy_long_leases",
      help: "Live leases of the cluster with a TTL of more than an hour.",
      read: () => report().longLeases,
    },
    {
      name: "epoxy_long_leases_limit",
      help: "The number of long leases at which new ones are refused.",
      read: () => limits.longLeasesMax,
    },
    { name: "epoxy_watchers", help: "Open watch streams of this server.", read: state.watchers },
    {
      name: "epoxy_watchers_limit",
      help: "The number of watch streams at which this server refuses new ones.",
      read: () => limits.watchersMax,
    },
    {
      name: "epoxy_token_watchers",
      help: `Open watch streams of the ${TOKEN_SERIES_MAX} tokens that have the most. A token appears under its name, or else its subject or subjectPrefix, or else its scope and prefix.`,
      labels: ["token"],
      read: () => largestOf(state.watchersByToken()),
    },
  ]);
}

function largestOf(byToken: ReadonlyMap<string, number>): Sample[] {
  return [...byToken]
    .sort(([, a], [, b]) => b - a)
    .slice(0, TOKEN_SERIES_MAX)
    .map(([token, value]) => ({ labels: { token }, value }));
}

/** Null while the replica knows no voters, and after its removal. */
function failuresTolerated(
  { self, status, voters, peers, quorum, problems }: ReplicaReport,
  storeTakesWrites: boolean,
): number | null {
  if (voters.length === 0 || status === "removed") return null;
  // A missing quorum is among the problems, but does not keep this replica from voting.
  const votes = storeTakesWrites && (problems.length === 0 || !quorum);
  // A peer in epoch 0 is receiving a snapshot, and one that was left behind needs one. Both
  // respond, but do not vote.
  const voting = peers.filter(
    (peer) => peer.reachable && !isReceivingSnapshot(peer) && !peer.isLeftBehind,
  );
  const available = voters.filter((id) =>
    id === self ? votes : voting.some((peer) => peer.id === id),
  );
  return available.length - thresholds(voters.length).slow;
}
