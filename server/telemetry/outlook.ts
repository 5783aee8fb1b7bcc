/**
 * What lets an operator see a full store or a resync coming. The metrics and the datacenter's own
 * report have the same estimates.
 */

import type { Registry } from "prom-client";
import type { SampledContents } from "../../store/database.ts";
import { addGauges, type Sample } from "./gauge.ts";
import type { Replication } from "./replication.ts";

/**
 * `values` is the remainder. It includes the tombstones while they have not been counted, and
 * `tombstones` is absent then.
 */
export type StoreContents = SampledContents & {
  readonly values: number;
  readonly tombstones?: number;
};

/** Each part is null until it has been measured. */
export type Outlook = {
  readonly contents: StoreContents | null;
  readonly replication: Replication | null;
};

export function addOutlookGauges(registry: Registry, outlook: () => Outlook): void {
  const ofLog = (field: keyof Replication["log"]) => () =>
    outlook().replication?.log[field] ?? null;
  const ofPeers = (field: "doneShare" | "secondsLeft") => (): Sample[] =>
    (outlook().replication?.lagging ?? []).flatMap(({ id, [field]: value }) =>
      value === null ? [] : [{ labels: { peer: `${id}` }, value }],
    );
  addGauges(registry, [
    {
      name: "epoxy_store_content_bytes",
      help: "Estimated parts of `epoxy_store_used_bytes`, by what they hold.",
      labels: ["content"],
      read: () =>
        Object.entries(outlook().contents ?? {}).map(([content, value]) => ({
          labels: { content },
          value,
        })),
    },
    {
      name: "epoxy_store_records",
      help: "Replicated records in the store, such as keys, tombstones and idempotency records. A snapshot transfers all of them.",
      read: () => outlook().replication?.records ?? null,
    },
    {
      name: "epoxy_snapshot_records_per_second",
      help: "The rate at which this datacenter receives a snapshot, or deletes its old data if negative. Missing without a transfer.",
      read: () => outlook().replication?.snapshot?.recordsPerSecond ?? null,
    },
    {
      name: "epoxy_log_retained_bytes",
      help: "Estimated size of the log that is kept for lagging members.",
      read: ofLog("retainedBytes"),
    },
    {
      name: "epoxy_log_bound_bytes",
      help: "The size at which that log is truncated, so that those members need a snapshot.",
      read: ofLog("boundBytes"),
    },
    {
      name: "epoxy_log_bound_remaining_seconds",
      help: "Estimated time until the log reaches its bound. Missing unless it grows for a lagging member.",
      read: ofLog("secondsLeft"),
    },
    {
      name: "epoxy_peer_catch_up_ratio",
      help: "The share of its largest lag that the peer has made up. Missing unless it is catching up.",
      labels: ["peer"],
      read: ofPeers("doneShare"),
    },
    {
      name: "epoxy_peer_catch_up_remaining_seconds",
      help: "Estimated time until the peer has caught up. Missing unless its lag shrinks.",
      labels: ["peer"],
      read: ofPeers("secondsLeft"),
    },
  ]);
}
