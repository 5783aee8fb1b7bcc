/**
 * A member's lag, its progress and the time left. Only the other datacenters know how far behind it
 * is.
 */
import { formatEstimate, plural } from "./format.ts";

type LaggingPeer = {
  readonly id: number;
  readonly state: "away" | "leftBehind" | "snapshot" | "catchingUp";
  readonly instances: number;
  readonly executedPerSecond: number | null;
  readonly doneShare: number | null;
  readonly secondsLeft: number | null;
};
export type RetainedLog = { readonly retainedBytes: number } & Readonly<
  Record<"boundBytes" | "bytesPerSecond" | "secondsLeft", number | null>
>;

/** What a datacenter reports. */
export type LagReport = {
  readonly epoch: number;
  readonly peers: readonly {
    readonly id: number;
    readonly reachable: boolean;
    readonly roundTripMs: number | null;
  }[];
  readonly replication: {
    readonly lagging: readonly LaggingPeer[];
    readonly log: RetainedLog;
    readonly records: number | null;
    readonly snapshot: { readonly recordsPerSecond: number | null } | null;
  } | null;
};

/** `status --json` prints these names. null: not known. */
export type Lag = {
  readonly state: LaggingPeer["state"];
  readonly instances: number | null;
  /** The instances that it executes, or the records of a snapshot that it receives. */
  readonly perSecond: number | null;
  readonly doneShare: number | null;
  /** Until it has caught up, or has its snapshot. */
  readonly secondsLeft: number | null;
  /** Until the log of the first other datacenter reaches its bound. */
  readonly secondsToBound: number | null;
};

/** The source keeps writing, so the counts of records do not prove that a snapshot is complete. */
const DONE_SHARE_MAX = 0.99;
const UNKNOWN = {
  instances: null,
  perSecond: null,
  doneShare: null,
  secondsLeft: null,
  secondsToBound: null,
} as const;

/** Null if the member is not known to lag. */
export function assessLag(
  id: number,
  reports: readonly { readonly id: number; readonly own: LagReport | null }[],
): Lag | null {
  const others = reports.flatMap((report) => (report.id === id ? [] : (report.own ?? [])));
  const toBound = others.flatMap(({ replication }) => replication?.log.secondsLeft ?? []);
  const secondsToBound = toBound.length === 0 ? null : Math.min(...toBound);
  const { replication: own, epoch = 0 } = reports.find((report) => report.id === id)?.own ?? {};
  // The samples are seconds old, and a member that is in an epoch has its snapshot.
  const hasSnapshot = epoch > 0;
  if (own?.snapshot != null && !hasSnapshot)
    return { ...snapshotLag(own.records, own.snapshot.recordsPerSecond, others), secondsToBound };
  // A datacenter that does not reach the member has only its last known position.
  const reaching = others.filter(({ peers }) =>
    peers.some((peer) => peer.id === id && peer.reachable),
  );
  const witnesses = reaching.length > 0 ? reaching : others;
  const views = witnesses
    .flatMap(({ replication }) => replication?.lagging.filter((peer) => peer.id === id) ?? [])
    .sort((a, b) => b.instances - a.instances);
  const view = views.find(({ state }) => state === "leftBehind") ?? views[0];
  if (view === undefined) return null;
  const { state, instances, executedPerSecond, doneShare, secondsLeft } = view;
  // The samples are seconds old, and a member in the newest epoch has finished its resync.
  if (state === "leftBehind" && others.every((other) => other.epoch <= epoch)) return null;
  if (state === "snapshot" && hasSnapshot) return null;
  if (state === "leftBehind" || state === "snapshot") return { ...UNKNOWN, state };
  return { state, instances, perSecond: executedPerSecond, doneShare, secondsLeft, secondsToBound };
}

function snapshotLag(
  records: number | null,
  perSecond: number | null,
  others: readonly LagReport[],
): Lag {
  const total = Math.max(
    0,
    ...others.map(({ replication }) =>
      replication?.snapshot === null ? (replication.records ?? 0) : 0,
    ),
  );
  const lag: Lag = { ...UNKNOWN, state: "snapshot", perSecond };
  // Until the count has risen, it may be that of the old data.
  if (records === null || perSecond === null || perSecond <= 0 || total === 0) return lag;
  return {
    ...lag,
    doneShare: Math.min(records / total, DONE_SHARE_MAX),
    secondsLeft: Math.max(0, total - records) / perSecond,
  };
}

/** Whether it responds, but will not finish at its current rate. */
export function isFallingBehind({ state, perSecond, secondsLeft }: Lag): boolean {
  return state === "snapshot"
    ? perSecond === 0
    : state === "catchingUp" && perSecond !== null && secondsLeft === null;
}

/** "catching up, 1,200 instances behind, 40% done, 300 instances a second, about 4 s left" */
export function describeLag(lag: Lag): string {
  const { state, instances, perSecond, doneShare, secondsLeft, secondsToBound } = lag;
  if (state === "leftBehind")
    return "the log no longer has what it lacks, so it will resync from a snapshot";
  if (state === "snapshot" && perSecond !== null && perSecond < 0)
    return "deleting its old data before it receives a snapshot";
  if (state === "snapshot" && secondsLeft === 0)
    return "completing its snapshot with the latest changes and the end of the log";
  const parts = [
    state === "snapshot" && "receiving a snapshot",
    state === "catchingUp" && (isFallingBehind(lag) ? "not catching up" : "catching up"),
    instances !== null && `${plural(instances, "instance")} behind`,
    doneShare !== null && !isFallingBehind(lag) && `${Math.floor(100 * doneShare)}% done`,
    perSecond !== null &&
      `${plural(perSecond, state === "snapshot" ? "record" : "instance")} a second`,
    secondsLeft !== null && `${formatEstimate(secondsLeft)} left`,
  ];
  const isBoundFirst =
    secondsToBound !== null && secondsToBound < (secondsLeft ?? Number.POSITIVE_INFINITY);
  return (
    parts.filter(Boolean).join(", ") +
    (isBoundFirst ? `; the log reaches its bound in ${formatEstimate(secondsToBound)}` : "")
  );
}
