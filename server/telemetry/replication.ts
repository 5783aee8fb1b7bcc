/**
 * Derives the progress of lagging members, of a snapshot and of the log's growth from periodic
 * reports of the replica.
 */

import type { PeerHealth, ReplicaReport } from "../../proposals/api.ts";
import type { Clock, Logger, Store } from "../../proposals/ports.ts";
import type { StopSignal } from "../../proposals/stop.ts";
import { RECEIVING_SNAPSHOT } from "../../protocol/chain.ts";
import { logAndReturn } from "./dropped-errors.ts";

const EVERY_MS = 5_000;
/** Rates are means over this many intervals. */
const WINDOW = 12;
/** Between snapshots, the records are counted only in every so many rounds. */
const COUNT_ROUNDS = 12;

/** Rates and times are null until two samples exist. */
export type LaggingPeer = {
  readonly id: number;
  /** `leftBehind`: the log no longer has what it lacks, so it needs a snapshot. */
  readonly state: "away" | "leftBehind" | "snapshot" | "catchingUp";
  readonly instances: number;
  /**
   * These three are set only while it catches up. `doneShare` refers to the largest lag of this
   * catch-up.
   */
  readonly executedPerSecond: number | null;
  readonly doneShare: number | null;
  /** Also null if the lag does not shrink. */
  readonly secondsLeft: number | null;
};

export type Replication = {
  readonly lagging: readonly LaggingPeer[];
  /** The growth and the time until the bound are set only while a member lags and the log grows. */
  readonly log: ReplicaReport["log"] & {
    readonly bytesPerSecond: number | null;
    readonly secondsLeft: number | null;
  };
  /**
   * The replicated records in this store, which a snapshot transfers. Null if they could not be
   * counted.
   */
  readonly records: number | null;
  /**
   * Set while this replica receives a snapshot. The rate is negative while it deletes its old data.
   */
  readonly snapshot: { readonly recordsPerSecond: number | null } | null;
};

type Sample = Pick<ReplicaReport, "epoch" | "executed" | "log"> & {
  readonly atMs: number;
  readonly records: number | null;
  readonly isReceiving: boolean;
  readonly lagging: ReadonlyMap<
    number,
    { readonly state: LaggingPeer["state"]; readonly lag: number; readonly peak: number }
  >;
};
type Deps = {
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: StopSignal;
  readonly report: () => ReplicaReport;
  readonly store: Pick<Store, "summary">;
};

/**
 * Samples until the signal is aborted.
 * @returns a function that reads the last result, or null before the first
 */
export function trackReplication(
  { clock, log, signal, report, store }: Deps,
  everyMs = EVERY_MS,
): () => Replication | null {
  const samples: Sample[] = [];
  const repeat = async () => {
    let records: number | null = null;
    for (let round = 0; !signal.aborted; round++) {
      await clock.sleep(everyMs, signal);
      if (signal.aborted) return;
      const now = report();
      const atMs = clock.monotonicMs();
      const previous = samples.at(-1);
      const isReceiving = receivesSnapshot(now);
      if (
        round % COUNT_ROUNDS === 0 ||
        isReceiving ||
        previous?.isReceiving ||
        now.peers.some(receivesSnapshot)
      )
        records =
          (
            await store
              .summary()
              .catch(logAndReturn(log, "the records of the store could not be counted", null))
          )?.records ?? null;
      samples.push({
        atMs,
        epoch: now.epoch,
        executed: now.executed,
        log: now.log,
        records,
        isReceiving,
        lagging: laggingOf(now, previous),
      });
      if (samples.length > WINDOW + 1) samples.shift();
    }
  };
  void repeat();
  return () => replicationOf(samples);
}

function receivesSnapshot({ status, epoch }: Pick<PeerHealth, "status" | "epoch">): boolean {
  return status === "learning" && epoch === RECEIVING_SNAPSHOT;
}

/**
 * Under load every peer trails by a heartbeat. So it lags only if it lacks more than this replica
 * has executed since the last sample.
 */
function laggingOf(report: ReplicaReport, previous: Sample | undefined): Sample["lagging"] {
  if (previous === undefined || receivesSnapshot(report)) return new Map();
  const entries = report.peers.flatMap((peer) => {
    const state = stateOf(peer);
    if (
      (state === "away" || state === "catchingUp") &&
      peer.lag <= Math.max(0, report.executed - previous.executed)
    )
      return [];
    const before = previous.lagging.get(peer.id);
    const peak = Math.max(
      peer.lag,
      before?.state === state ? before.peak : before?.state === "away" ? before.lag : 0,
    );
    return [[peer.id, { state, lag: peer.lag, peak }] as const];
  });
  return new Map(entries);
}

function stateOf(peer: PeerHealth): LaggingPeer["state"] {
  if (peer.reachable && receivesSnapshot(peer)) return "snapshot";
  return peer.isLeftBehind ? "leftBehind" : peer.reachable ? "catchingUp" : "away";
}

function replicationOf(samples: readonly Sample[]): Replication | null {
  const now = samples.at(-1);
  if (now === undefined) return null;
  const lagging = [...now.lagging].map(([id, { state, lag, peak }]): LaggingPeer => {
    const lagAt = (sample: Sample) =>
      sample.lagging.get(id)?.state === "catchingUp" ? (sample.lagging.get(id)?.lag ?? NaN) : NaN;
    const gained = ratePerSecond(samples, (sample) => -lagAt(sample));
    return {
      id,
      state,
      instances: lag,
      executedPerSecond: ratePerSecond(samples, (sample) => sample.executed - lagAt(sample)),
      doneShare: state === "catchingUp" ? 1 - lag / peak : null,
      secondsLeft: gained !== null && gained > 0 ? lag / gained : null,
    };
  });
  const snapshot = now.isReceiving ? { recordsPerSecond: snapshotRate(samples) } : null;
  return { lagging, log: logOf(samples, now), records: now.records, snapshot };
}

function logOf(samples: readonly Sample[], { epoch, log }: Sample): Replication["log"] {
  // A truncation begins a new epoch, and the log counts as retained only some seconds after a
  // member began to lag.
  const isGrowing = (sample: Sample) =>
    sample.epoch === epoch && sample.lagging.size > 0 && sample.log.retainedBytes > 0;
  const rateOf = (bytesOf: (then: Sample["log"]) => number) =>
    ratePerSecond(samples, (sample) => (isGrowing(sample) ? bytesOf(sample.log) : NaN)) ?? 0;
  const growth = rateOf(({ retainedBytes }) => retainedBytes);
  // The bound falls when the store runs short of free space.
  const excessOf = ({ retainedBytes, boundBytes }: Sample["log"]) =>
    retainedBytes - (boundBytes ?? NaN);
  const approach = rateOf(excessOf);
  return {
    ...log,
    bytesPerSecond: growth > 0 ? growth : null,
    secondsLeft: growth > 0 && approach > 0 ? Math.max(0, -excessOf(log)) / approach : null,
  };
}

/**
 * A transfer begins by deleting the old records, so the rate counts from the last decrease. The
 * count also stalls while the workflow starts, so a rate of 0 needs a whole window.
 */
function snapshotRate(samples: readonly Sample[]): number | null {
  const decreased = samples.findLastIndex(
    ({ records }, i) => (records ?? NaN) < (samples[i - 1]?.records ?? NaN),
  );
  const since = samples.slice(Math.max(0, Math.min(decreased, samples.length - 2)));
  const rate = ratePerSecond(since, ({ isReceiving, records }) =>
    isReceiving ? (records ?? NaN) : NaN,
  );
  return rate === 0 && since.filter(({ isReceiving }) => isReceiving).length <= WINDOW
    ? null
    : rate;
}

/** The mean rate of change since the value was last NaN. Null without two such samples. */
function ratePerSecond(
  samples: readonly Sample[],
  read: (sample: Sample) => number,
): number | null {
  const first = samples[samples.findLastIndex((sample) => Number.isNaN(read(sample))) + 1];
  const last = samples.at(-1);
  if (first === undefined || last === undefined || first === last) return null;
  return (1_000 * (read(last) - read(first))) / (last.atMs - first.atMs);
}
