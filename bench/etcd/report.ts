/** The results as Markdown. A table is left out if its part has not run. */
import { roundTripMs } from "../../cli/dev/wan.ts";
import { formatNumber, formatSpread } from "../paired/report.ts";
import { median } from "../paired/rounds.ts";
import {
  bytesPerKey,
  cpuMsPerKey,
  latencyMs,
  multipleOfLimit,
  multiplesOfLocal,
  type Percentile,
  pairedRatios,
  rateOf,
  seriesOf,
  singleCpu,
  singleP50,
  titleOf,
  valuesOf,
} from "./figures.ts";
import { limitMs, type RegionPart, regionNames, regionParts, regionsOf } from "./network.ts";
import { type CandidateId, candidatesOf, nameOf, type Results, runsOf } from "./results.ts";
import { summaryRows } from "./summary.ts";
import { acrossRegions, onMachine, readsBesideWrites, underWrites } from "./workloads.ts";

type Row = readonly string[];

const absent = "not measured";
const percentiles: readonly Percentile[] = ["p50Ms", "p99Ms"];

export function reportOf(results: Results): string {
  const sections = [
    introduction(results),
    summary(results),
    machine(results),
    cpuTime(results),
    cold(results),
    ...regionParts.flatMap((part) => [regions(results, part), reads(results, part)]),
    roundTrips(results),
    failures(results),
  ];
  return sections.filter((section) => section !== null).join("\n\n");
}

function introduction({ command, startedAt, machine, versions, pairs, warmUp }: Results): string {
  const single = warmUp.single === 0 ? "" : ` and ${formatNumber(warmUp.single)} from single clients`;
  const warmed = `${formatNumber(warmUp.writes)} writes from 64 clients${single}`;
  return [
    `\`${command}\`, ${startedAt.slice(0, 10)}: ${machine}.`,
    `The stores are ${Object.values(versions).join("; ")}. Each was warmed up with ${warmed}.`,
    `Figures are the median (lowest to highest) of ${pairs} ${pairs === 1 ? "round" : "rounds"}.`,
  ].join(" ");
}

function summary(results: Results): string | null {
  const builds = buildsOf(results);
  const rows = summaryRows.map(({ title, reference, ratios }) => [
    title,
    reference,
    ...builds.map((build) => spread(ratios(results, build), 2)),
  ]);
  return section("Summary", "", ["what", "as a multiple of", ...namesOf(results, builds)], rows, 2);
}

function machine(results: Results): string | null {
  const [candidates, builds] = [["etcd" as const, ...buildsOf(results)], buildsOf(results)];
  const rates = Object.values(onMachine).flatMap((workload) => (workload === onMachine.single ? [] : [rateOf(workload)]));
  const rows = [singleP50, singleCpu, ...rates, bytesPerKey]
    .filter((figure) => valuesOf(results, figure, "epoxy").length > 0)
    .map((figure) => [
      figure.title,
      ...candidates.map((candidate) => spread(valuesOf(results, figure, candidate), figure.digits)),
      ...builds.map((build) => spread(pairedRatios(results, figure, build, "etcd"), 2)),
    ]);
  const head = ["what", ...namesOf(results, candidates), ...namesOf(results, builds).map((name) => `${name} / etcd`)];
  return section("One machine", "Each store has three members. Ratios are taken within a round.", head, rows, 1);
}

function cpuTime(results: Results): string | null {
  const rows = Object.values(onMachine).flatMap((workload) =>
    candidatesOf(results).flatMap((candidate) => {
      const runs = runsOf(results, "machine", workload, candidate).filter(({ cpuMs }) => cpuMs !== null);
      const groups = (["store", "temporal", "generator"] as const).map((group) => runs.map((run) => cpuMsPerKey(run, workload, group)));
      return runs.length === 0
        ? []
        : [[workload.title, nameOf(results, candidate), ...groups.map((each) => formatNumber(median(each), 3))]];
    }),
  );
  const text = "Milliseconds for each key. The members of Epoxy are its servers, workers and Redis. Temporal takes no part in a request.";
  return section("CPU time on one machine", text, ["workload", "store", "all members", "Temporal", "load generator"], rows, 2);
}

function cold(results: Results): string | null {
  const [candidates, builds] = [["etcd" as const, ...buildsOf(results)], buildsOf(results)];
  const runs = results.runs.filter(({ round }) => round === "cold");
  const rows = [singleP50, singleCpu, rateOf(onMachine.writes64)].map(({ title, workload, digits, of }) => {
    const coldOf = (id: CandidateId) => runs.filter((run) => run.candidate === id && run.workload === workload.id).map(of)[0] ?? Number.NaN;
    const values = candidates.map((candidate) => number(coldOf(candidate), digits));
    return [title, ...values, ...builds.map((build) => number(coldOf(build) / coldOf("etcd"), 2))];
  });
  const head = ["what", ...namesOf(results, candidates), ...namesOf(results, builds).map((name) => `${name} / etcd`)];
  return runs.length === 0 ? null : section("Cold", "The first run of each workload on a new cluster, once.", head, rows, 1);
}

function regions(results: Results, part: RegionPart): string | null {
  const all = regionsOf[part];
  const rows = Object.values(acrossRegions).flatMap((workload) =>
    seriesOf(results, part, workload).map((series, index) => [
      index === 0 ? workload.title : "",
      titleOf(results, series),
      ...all.map((_, region) => percentiles.map((each) => formatNumber(latencyMs(series, region, each))).join("/")),
      ...percentiles.map((each) =>
        spread(
          series.runs.map((run) => multipleOfLimit(run, part, each)),
          2,
        ),
      ),
    ]),
  );
  const limits = ["the network's limit", "", ...all.map((region) => formatNumber(limitMs(all, region))), "", ""];
  const head = ["workload", "store", ...all.map((region) => regionNames[region]), "p50 / limit", "p99 / limit"];
  const text = [
    "Each region has p50/p99 in ms. The limit is the round trip to the nearest quorum, and a multiple of it is the mean over the regions.",
    "etcd's leader moves on in each round, so its rows have fewer runs.",
  ].join(" ");
  return rows.length === 0 ? null : section(`${part === "three" ? "Three" : "Five"} regions`, text, head, [limits, ...rows], 2);
}

function reads(results: Results, part: RegionPart): string | null {
  const all = regionsOf[part];
  const rows = Object.values(underWrites).flatMap((workload) =>
    seriesOf(results, part, workload).map((series, index) => {
      const percents = series.runs.flatMap(({ localShare }) => (localShare === undefined ? [] : [100 * localShare]));
      return [
        index === 0 ? workload.title : "",
        titleOf(results, series),
        ...all.map((_, region) => percentiles.map((each) => formatNumber(latencyMs(series, region, each), 1)).join("/")),
        spread(multiplesOfLocal(results, series.runs), 2),
        percents.length === 0 ? "" : spread(percents, 1),
      ];
    }),
  );
  const { readersEach, intervalMs, writersEach } = readsBesideWrites;
  const head = ["read", "store", ...all.map((region) => regionNames[region]), "p50 / local read", "served locally, %"];
  const text = `Each region has p50/p99 in ms. It gets ${(readersEach * 1_000) / intervalMs} reads a second, while ${writersEach} clients in each region write other keys.`;
  return section(`Reads under a write load in ${part} regions`, text, head, rows, 2);
}

function roundTrips({ roundTrips }: Results): string | null {
  const rows = roundTrips.map(({ from, to, measuredMs }) => [
    `${regionNames[from]} and ${regionNames[to]}`,
    formatNumber(roundTripMs(from, to), 2),
    formatNumber(measuredMs, 2),
  ]);
  return section("The relay", "Round trips in ms, without load.", ["between", "configured", "measured"], rows, 1);
}

function failures(results: Results): string {
  const rows = results.runs
    .filter(({ failed }) => failed > 0)
    .map(({ part, workload, candidate, round, failed, firstError }) => [
      `${part}, ${workload}, ${typeof round === "number" ? `round ${round + 1}` : round}`,
      nameOf(results, candidate),
      firstError.replaceAll(/\s+/g, " ").replaceAll("|", "\\|"),
      formatNumber(failed),
    ]);
  const text = "A failed request was retried, and its latency includes all attempts.";
  const requests = section("Failed requests", text, ["run", "store", "first error", "failed"], rows, 3) ?? "No request failed.";
  return [requests, ...results.incidents.map((incident) => `**Incident.** ${incident}`)].join("\n\n");
}

/** The earlier build is first. */
function buildsOf({ baseline }: Results): CandidateId[] {
  return baseline === null ? ["epoxy"] : ["baseline", "epoxy"];
}

function namesOf(results: Results, candidates: readonly CandidateId[]): string[] {
  return candidates.map((candidate) => nameOf(results, candidate));
}

function spread(values: readonly number[], digits: number): string {
  return values.length > 1 ? formatSpread(values, digits) : number(values[0] ?? Number.NaN, digits);
}

function number(value: number, digits: number): string {
  return Number.isFinite(value) ? formatNumber(value, digits) : absent;
}

/** @param textColumns the leading columns, which are aligned left  @returns null without rows */
function section(title: string, text: string, head: Row, rows: readonly Row[], textColumns: number): string | null {
  if (rows.length === 0) return null;
  const rule = head.map((_, column) => (column < textColumns ? "---" : "---:"));
  const table = [head, rule, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
  return [`### ${title}`, text, table].filter((block) => block !== "").join("\n\n");
}
