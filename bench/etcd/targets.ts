/** The ratios that Epoxy aims at. */
import type { Target } from "../paired/report.ts";
import {
  bytesPerKey,
  type Figure,
  multipleOfLimit,
  multiplesOfLocal,
  type Percentile,
  pairedRatios,
  pooledLocalShare,
  rateOf,
  singleCpu,
  singleP50,
} from "./figures.ts";
import { type RegionPart, regionParts } from "./network.ts";
import { type CandidateId, type Results, runsOf } from "./results.ts";
import { acrossRegions, onMachine, underWrites, type Workload } from "./workloads.ts";

export type Goal = Target & {
  readonly title: string;
  /** What the figure is divided by. */
  readonly reference: string;
  /** One for each round, or one for all rounds together. None if it was not measured. */
  ratios(results: Results, candidate: CandidateId): number[];
};

/** The target for bytes is relative to this commit, so it needs that `--baseline`. */
const bytesBaseline = "c018463";

export const goals: readonly Goal[] = [
  toLimit(acrossRegions.conflicts, "p99Ms", 3.5),
  toLimit(acrossRegions.single, "p50Ms", 1.08),
  toLimit(acrossRegions.many, "p50Ms", 1.18),
  ...regionParts.flatMap(boundedReads),
  toEtcd(singleP50, { bound: "at most", ratio: 2.1 }),
  toEtcd(singleCpu, { bound: "at most", ratio: 2.3 }),
  toEtcd(rateOf(onMachine.writes64), { bound: "at least", ratio: 0.9 }),
  toEtcd(rateOf(onMachine.writes256), { bound: "at least", ratio: 1 }),
  toEtcd(rateOf(onMachine.service64), { bound: "at least", ratio: 1.3 }),
  toEtcd(rateOf(onMachine.service256), { bound: "at least", ratio: 1.5 }),
  toEtcd(rateOf(onMachine.batches), { bound: "at least", ratio: 0.65 }),
  {
    title: bytesPerKey.title,
    reference: `Epoxy at ${bytesBaseline}`,
    bound: "at most",
    ratio: 0.55,
    ratios: (results, candidate) => (results.baseline === bytesBaseline ? pairedRatios(results, bytesPerKey, candidate, "baseline") : []),
  },
];

function toLimit(workload: Workload, percentile: Percentile, ratio: number): Goal {
  return {
    title: `three regions, ${workload.title}: ${percentile.replace("Ms", "")}`,
    reference: "the network's limit",
    bound: "at most",
    ratio,
    ratios: (results, candidate) => runsOf(results, "three", workload, candidate).map((run) => multipleOfLimit(run, "three", percentile)),
  };
}

function boundedReads(part: RegionPart): Goal[] {
  const title = `${part} regions, reads with ${underWrites.bounded.title}`;
  return [
    {
      title: `${title}: served locally`,
      reference: "all such reads",
      bound: "at least",
      ratio: 0.98,
      ratios: (results, candidate) => pooledLocalShare(results, part, candidate),
    },
    {
      title: `${title}: p50`,
      reference: "a local read",
      bound: "at most",
      ratio: 1.5,
      ratios: (results, candidate) => multiplesOfLocal(results, runsOf(results, part, underWrites.bounded, candidate)),
    },
  ];
}

function toEtcd(figure: Figure, target: Target): Goal {
  const reference = figure.workload.generator === "node" ? "etcd with `etcd3`" : "etcd";
  return { title: figure.title, reference, ...target, ratios: (results, candidate) => pairedRatios(results, figure, candidate, "etcd") };
}
