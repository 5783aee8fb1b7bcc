/** The raw figures of a comparison, from which the tables and the chart are computed. */
import type { Region } from "../../cli/dev/wan.ts";
import type { Activity } from "./activity.ts";
import type { Latencies, Measured } from "./load.ts";
import type { Fault, Loss, LossTiming } from "./loss.ts";
import type { Part, WarmUpCounts, Workload } from "./workloads.ts";

export type CandidateId = "etcd" | "epoxy" | "baseline";

/** In the measured period. `store` is all members: for Epoxy their servers, workers and Redis. */
export type CpuMs = {
  readonly store: number;
  readonly temporal: number;
  readonly generator: number;
  readonly relay: number;
};
export type Run = Measured & {
  readonly part: Part;
  readonly workload: Workload["id"];
  readonly candidate: CandidateId;
  /** The number of the round from 0, or the phase before the rounds. */
  readonly round: number | "cold" | "warm-up";
  /** The region of etcd's leader. null for Epoxy, and on one machine. */
  readonly leader: Region | null;
  /** null if a process ended during the run. */
  readonly cpuMs: CpuMs | null;
  /** Of the whole run with its ramp. null for etcd, and absent in older files. */
  readonly activity?: Activity | null;
  /** What the members sent to each other through the relay, also during the ramp. */
  readonly peerBytes?: number;
  /** In the part `disks`: the configured time of a sync, and the times of all members' syncs. */
  readonly syncs?: Latencies & { readonly configuredMs: number };
};
export type LossRun = Loss & {
  readonly candidate: CandidateId;
  readonly round: number;
  readonly fault: Fault;
  readonly lost: Region;
  /** Whether etcd's leader was in another region. Absent in older files, where it never was. */
  readonly isAtFollower?: boolean;
  readonly timing: LossTiming;
  /** etcd's, in the same round. */
  readonly electionTimeoutMs: number;
};
/** `etcd` has the fault at its leader, and `follower` is etcd with the fault at a follower. */
export type LossSubject = CandidateId | "follower";
/**
 * `idleCpuPercent` is of one core, and null if a process ended meanwhile. `serverMiB` has each
 * server after each turn.
 */
export type Usage = {
  readonly candidate: CandidateId;
  readonly idleCpuPercent: number | null;
  readonly serverMiB: number[];
};
/** The figures of one row of the part `width`, by their names in width-rows.ts. */
export type WidthRun = {
  readonly row: string;
  readonly keys: number;
  readonly candidate: CandidateId;
  readonly round: number;
  readonly figures: Readonly<Record<string, number>>;
};
export type RoundTrip = { readonly from: Region; readonly to: Region; readonly measuredMs: number };

export type Results = {
  readonly format: 1;
  readonly command: string;
  readonly startedAt: string;
  readonly machine: string;
  readonly pairs: number;
  readonly warmUp: WarmUpCounts;
  /** The abbreviated commit of the baseline, if there is one. */
  readonly baseline: string | null;
  readonly versions: Partial<Record<CandidateId, string>>;
  /** Through the relay. */
  readonly roundTrips: RoundTrip[];
  readonly runs: Run[];
  /** Absent without the part `machine`, and in older files. */
  usage?: Usage[];
  /** Absent without the part `loss`. */
  losses?: LossRun[];
  /** Absent without the part `width`. */
  width?: WidthRun[];
  /** What may have distorted the figures, such as a process that died. */
  readonly incidents: string[];
};

export function candidatesOf({ baseline }: Results): CandidateId[] {
  return baseline === null ? ["etcd", "epoxy"] : ["etcd", "epoxy", "baseline"];
}

export function nameOf({ baseline }: Results, candidate: CandidateId): string {
  return { etcd: "etcd", epoxy: "Epoxy", baseline: `Epoxy at ${baseline}` }[candidate];
}

/** The runs of the rounds, in order. */
export function runsOf(
  { runs }: Results,
  part: Part,
  workload: Workload,
  candidate: CandidateId,
): Run[] {
  return runs.filter(
    (run) =>
      run.part === part &&
      run.workload === workload.id &&
      run.candidate === candidate &&
      typeof run.round === "number",
  );
}

export function lossesOf({ losses = [] }: Results, fault: Fault, subject: LossSubject): LossRun[] {
  return losses.filter(
    (run) =>
      run.fault === fault && (run.isAtFollower === true ? "follower" : run.candidate) === subject,
  );
}
