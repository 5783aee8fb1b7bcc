/** The ratios that summarize a comparison. */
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

export type SummaryRow = {
  readonly title: string;
  /** What the figure is divided by. */
  readonly reference: string;
  /** One for each round, or one for all rounds together. None if it was not measured. */
  ratios(results: Results, candidate: CandidateId): number[];
};

export const summaryRows: readonly SummaryRow[] = [
  toLimit(acrossRegions.conflicts, "p99Ms"),
  toLimit(acrossRegions.single, "p50Ms"),
  toLimit(acrossRegions.many, "p50Ms"),
  ...regionParts.flatMap(boundedReads),
  toEtcd(singleP50),
  toEtcd(singleCpu),
  toEtcd(rateOf(onMachine.writes64)),
  toEtcd(rateOf(onMachine.writes256)),
  toEtcd(rateOf(onMachine.service64)),
  toEtcd(rateOf(onMachine.service256)),
  toEtcd(rateOf(onMachine.batches)),
  toEtcd(bytesPerKey),
];

function toLimit(workload: Workload, percentile: Percentile): SummaryRow {
  return {
    title: `three regions, ${workload.title}: ${percentile.replace("Ms", "")}`,
    reference: "the network's limit",
    ratios: (results, candidate) => runsOf(results, "three", workload, candidate).map((run) => multipleOfLimit(run, "three", percentile)),
  };
}

function boundedReads(part: RegionPart): SummaryRow[] {
  const title = `${part} regions, reads with ${underWrites.bounded.title}`;
  return [
    {
      title: `${title}: served locally`,
      reference: "all such reads",
      ratios: (results, candidate) => pooledLocalShare(results, part, candidate),
    },
    {
      title: `${title}: p50`,
      reference: "a local read",
      ratios: (results, candidate) => multiplesOfLocal(results, runsOf(results, part, underWrites.bounded, candidate)),
    },
  ];
}

function toEtcd(figure: Figure): SummaryRow {
  const reference = figure.workload.generator === "node" ? "etcd with `etcd3`" : "etcd";
  return { title: figure.title, reference, ratios: (results, candidate) => pairedRatios(results, figure, candidate, "etcd") };
}
