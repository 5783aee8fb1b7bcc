/** The ratios that summarize a comparison. */
import {
  bytesPerKey,
  type Figure,
  multipleOfLimit,
  multiplesOfLocal,
  type Percentile,
  p50Of,
  pairedRatios,
  pooledLocalShare,
  rateOf,
  singleCpu,
  singleP50,
} from "./figures.ts";
import {
  type Fault,
  faults,
  type KeyClass,
  keyClasses,
  keyTitles,
  quorumMs,
  worstMs,
} from "./loss.ts";
import { type RegionPart, regionParts } from "./network.ts";
import { type CandidateId, lossesOf, type Results, runsOf } from "./results.ts";
import { acrossRegions, onMachine, underWrites, type Workload } from "./workloads.ts";

export type SummaryRow = {
  readonly title: string;
  /** What the figure is divided by. */
  readonly reference: string;
  /** One for each round, or one for all rounds together. None if it was not measured. */
  ratios(results: Results, candidate: CandidateId): number[];
};

export const summaryRows: readonly SummaryRow[] = [
  toLimit(acrossRegions.many, "p99Ms"),
  toLimit(acrossRegions.conflicts, "p99Ms"),
  toLimit(acrossRegions.single, "p50Ms"),
  toLimit(acrossRegions.many, "p50Ms"),
  ...regionParts.flatMap(boundedReads),
  ...faults.flatMap(pauses),
  ...[onMachine.local64, onMachine.optimistic64, onMachine.bounded64, onMachine.linearizable64]
    .map(rateOf)
    .map(toEtcd),
  ...[onMachine.local1, onMachine.linearizable1].map(p50Of).map(toEtcd),
  toEtcd(singleP50),
  toEtcd(singleCpu),
  toEtcd(rateOf(onMachine.writes64)),
  toEtcd(rateOf(onMachine.writes256)),
  toEtcd(rateOf(onMachine.service64)),
  toEtcd(rateOf(onMachine.service256)),
  toEtcd(rateOf(onMachine.batches)),
  toEtcd(rateOf(onMachine.randomBatches)),
  toEtcd(bytesPerKey),
];

function toLimit(workload: Workload, percentile: Percentile): SummaryRow {
  return {
    title: `three regions, ${workload.title}: ${percentile.replace("Ms", "")}`,
    reference: "the network's limit",
    ratios: (results, candidate) =>
      runsOf(results, "three", workload, candidate).map((run) =>
        multipleOfLimit(run, "three", percentile),
      ),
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
      ratios: (results, candidate) =>
        multiplesOfLocal(results, runsOf(results, part, underWrites.bounded, candidate)),
    },
  ];
}

/** Each round counts with the survivor that has the higher figure. */
function pauses(fault: Fault): SummaryRow[] {
  const titleOf = (keys: KeyClass) => `a ${fault} in one region: longest pause, ${keyTitles[keys]}`;
  return [
    {
      title: titleOf("fresh"),
      reference: "the round trip between the others",
      ratios: (results, candidate) =>
        lossesOf(results, fault, candidate).map(
          (run) => worstMs(run, "fresh", "pauseMs") / quorumMs(run.lost),
        ),
    },
    ...keyClasses.map(
      (keys): SummaryRow => ({
        title: titleOf(keys),
        reference: "etcd, at the leader",
        ratios: (results, candidate) =>
          lossesOf(results, fault, candidate).flatMap((run) =>
            lossesOf(results, fault, "etcd")
              .filter(({ round }) => round === run.round)
              .map((etcd) => worstMs(run, keys, "pauseMs") / worstMs(etcd, keys, "pauseMs")),
          ),
      }),
    ),
  ];
}

function toEtcd(figure: Figure): SummaryRow {
  const { generator, readMode } = figure.workload;
  const reference =
    generator === "node"
      ? "etcd with `etcd3`"
      : readMode === undefined
        ? "etcd"
        : "etcd's serializable reads";
  return {
    title: figure.title,
    reference,
    ratios: (results, candidate) => pairedRatios(results, figure, candidate, "etcd"),
  };
}
