/** Computes figures from runs. */
import type { Region } from "../../cli/dev/wan.ts";
import { median } from "../paired/rounds.ts";
import { limitMs, type RegionPart, regionNames, regionsOf } from "./network.ts";
import {
  type CandidateId,
  type CpuMs,
  candidatesOf,
  nameOf,
  type Results,
  type Run,
  runsOf,
} from "./results.ts";
import {
  batchKeys,
  countedBatches,
  onMachine,
  type Part,
  underWrites,
  type Workload,
} from "./workloads.ts";

/** A figure of the part on one machine. `of` is NaN for a run that lacks it. */
export type Figure = {
  readonly title: string;
  readonly workload: Workload;
  readonly digits: number;
  of(run: Run): number;
};
export type Percentile = "p50Ms" | "p99Ms";
/** The runs of one workload across regions, for one candidate and one place of the leader. */
export type Series = {
  readonly candidate: CandidateId;
  readonly leader: Region | null;
  readonly runs: readonly Run[];
};

export function rateOf(workload: Workload): Figure {
  const unit = workload.keysPerRequest > 1 ? "keys" : "requests";
  const of = (run: Run) => (run.requests * workload.keysPerRequest) / run.seconds;
  return { title: `${workload.title}: ${unit} a second`, workload, digits: 0, of };
}

export function cpuMsPerKey(run: Run, workload: Workload, group: keyof CpuMs): number {
  return (run.cpuMs?.[group] ?? Number.NaN) / (run.requests * workload.keysPerRequest);
}

export function p50Of(workload: Workload): Figure {
  return { title: `${workload.title}: p50 in ms`, workload, digits: 2, of: (run) => run.p50Ms };
}

const { single } = onMachine;
export const singleP50 = p50Of(single);
export const singleCpu: Figure = {
  title: `${single.title}: CPU time of all processes in ms`,
  workload: single,
  digits: 2,
  of: (run) => cpuMsPerKey(run, single, "store"),
};
export const bytesPerKey: Figure = {
  title: `batches of ${batchKeys} keys: bytes between datacenters for each key`,
  workload: countedBatches,
  digits: 0,
  of: (run) => (run.peerBytes ?? Number.NaN) / (run.requests * batchKeys),
};

function runsFor(results: Results, { workload }: Figure, candidate: CandidateId): Run[] {
  return runsOf(
    results,
    "machine",
    candidate === "etcd" ? (workload.etcdCounterpart ?? workload) : workload,
    candidate,
  );
}

export function valuesOf(results: Results, figure: Figure, candidate: CandidateId): number[] {
  return runsFor(results, figure, candidate).map(figure.of).filter(Number.isFinite);
}

/** The ratio within each round that both candidates have finished. */
export function pairedRatios(
  results: Results,
  figure: Figure,
  candidate: CandidateId,
  reference: CandidateId,
): number[] {
  const references = runsFor(results, figure, reference);
  return runsFor(results, figure, candidate)
    .flatMap((run) =>
      references
        .filter(({ round }) => round === run.round)
        .map((other) => figure.of(run) / figure.of(other)),
    )
    .filter(Number.isFinite);
}

/**
 * Over all rounds together. Reads fall back in bursts, which the median of the rounds would hide.
 * Empty if it was not measured.
 */
export function pooledLocalShare(
  results: Results,
  part: RegionPart,
  candidate: CandidateId,
): number[] {
  const runs = runsOf(results, part, underWrites.bounded, candidate);
  const local = runs.reduce((sum, { requests, localShare = 0 }) => sum + requests * localShare, 0);
  const all = runs.reduce((sum, { requests }) => sum + requests, 0);
  return all === 0 ? [] : [local / all];
}

/** The p50 of each run, divided by that of the local reads in the same turn. */
export function multiplesOfLocal(results: Results, runs: readonly Run[]): number[] {
  return runs.flatMap(({ part, candidate, round, leader, p50Ms }) =>
    runsOf(results, part, underWrites.local, candidate)
      .filter((local) => local.round === round && local.leader === leader)
      .map((local) => p50Ms / local.p50Ms),
  );
}

/** The mean over the regions of latency divided by the network's limit. */
export function multipleOfLimit(
  { endpoints }: Run,
  part: RegionPart,
  percentile: Percentile,
): number {
  const regions = regionsOf[part];
  const multiples = regions.map(
    (region, index) => (endpoints[index]?.[percentile] ?? Number.NaN) / limitMs(regions, region),
  );
  return multiples.reduce((sum, each) => sum + each) / multiples.length;
}

/** Epoxy's builds, and then etcd with its leader in each region. */
export function seriesOf(results: Results, part: Part, workload: Workload): Series[] {
  const builds = candidatesOf(results).flatMap((candidate) =>
    candidate === "etcd" ? [] : [{ candidate, leader: null }],
  );
  return [
    ...builds,
    ...regionsOf[part === "five" ? "five" : "three"].map((leader) => ({
      candidate: "etcd" as const,
      leader,
    })),
  ]
    .map((each) => ({
      ...each,
      runs: runsOf(results, part, workload, each.candidate).filter(
        ({ leader }) => leader === each.leader,
      ),
    }))
    .filter(({ runs }) => runs.length > 0);
}

/** The median over the rounds. @param region its index */
export function latencyMs({ runs }: Series, region: number, percentile: Percentile): number {
  return median(runs.map(({ endpoints }) => endpoints[region]?.[percentile] ?? Number.NaN));
}

export function titleOf(results: Results, { candidate, leader }: Series): string {
  return leader === null ? nameOf(results, candidate) : `etcd, leader in ${regionNames[leader]}`;
}
