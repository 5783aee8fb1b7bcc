/** The results as Markdown. A table is left out if its part has not run. */
import { roundTripMs } from "../../cli/dev/wan.ts";
import { formatNumber } from "../paired/report.ts";
import { median } from "../paired/rounds.ts";
import { totalOf } from "./activity.ts";
import { diskSections } from "./disk-report.ts";
import {
  bytesPerKey,
  cpuMsPerKey,
  multipleOfLimit,
  multiplesOfLocal,
  type Percentile,
  p50Of,
  pairedRatios,
  rateOf,
  seriesOf,
  singleCpu,
  singleP50,
  titleOf,
  valuesOf,
} from "./figures.ts";
import { contentionSection, lockSection } from "./lock-report.ts";
import { lossSections } from "./loss-report.ts";
import { limitMs, type RegionPart, regionNames, regionParts, regionsOf } from "./network.ts";
import { type CandidateId, candidatesOf, nameOf, type Results, runsOf } from "./results.ts";
import { summaryRows } from "./summary.ts";
import { buildsOf, latencyCells, namesOf, number, section, spread } from "./tables.ts";
import { widthSections } from "./width-report.ts";
import {
  acrossRegions,
  onMachine,
  readsBesideWrites,
  underWrites,
  type Workload,
} from "./workloads.ts";

const percentiles: readonly Percentile[] = ["p50Ms", "p99Ms"];

export function reportOf(results: Results): string {
  const sections = [
    introduction(results),
    summary(results),
    machine(results),
    cpuTime(results),
    usage(results),
    cold(results),
    ...regionParts.flatMap((part) => [
      regions(results, part),
      activity(results, part),
      reads(results, part),
    ]),
    lockSection(results),
    contentionSection(results),
    ...diskSections(results),
    ...lossSections(results),
    ...widthSections(results),
    roundTrips(results),
    failures(results),
  ];
  return sections.filter((section) => section !== null).join("\n\n");
}

function introduction({ command, startedAt, machine, versions, pairs, warmUp }: Results): string {
  const single =
    warmUp.single === 0 ? "" : ` and ${formatNumber(warmUp.single)} from single clients`;
  const warmed = `${formatNumber(warmUp.writes)} writes from 64 clients${single}`;
  return [
    `\`${command}\`, ${startedAt.slice(0, 10)}: ${machine}.`,
    `The stores are ${Object.values(versions).join("; ")}. Each was warmed up with ${warmed}.`,
    `Figures are the median (lowest to highest) of ${pairs} ${pairs === 1 ? "round" : "rounds"}.`,
  ].join(" ");
}

function summary(results: Results): string | null {
  // The part `width` has no row here.
  if (results.width !== undefined && results.runs.every(({ part }) => part === "width"))
    return null;
  const builds = buildsOf(results);
  const rows = summaryRows.map(({ title, reference, ratios }) => [
    title,
    reference,
    ...builds.map((build) => spread(ratios(results, build), 2)),
  ]);
  return section("Summary", "", ["what", "as a multiple of", ...namesOf(results, builds)], rows, 2);
}

function machine(results: Results): string | null {
  const candidates = ["etcd" as const, ...buildsOf(results)];
  const builds = buildsOf(results);
  const others = Object.values<Workload>(onMachine)
    .filter((workload) => workload !== onMachine.single)
    .map((workload) => (workload.clients(3) === 1 ? p50Of(workload) : rateOf(workload)));
  const pairs = builds.map((build): [CandidateId, CandidateId] => [build, "etcd"]);
  if (results.baseline !== null) pairs.push(["epoxy", "baseline"]);
  const rows = [singleP50, singleCpu, ...others, bytesPerKey]
    .filter((figure) => valuesOf(results, figure, "epoxy").length > 0)
    .map((figure) => [
      figure.title,
      ...candidates.map((candidate) => spread(valuesOf(results, figure, candidate), figure.digits)),
      ...pairs.map((pair) => spread(pairedRatios(results, figure, ...pair), 2)),
    ]);
  const head = [
    "what",
    ...namesOf(results, candidates),
    ...pairs.map((pair) => namesOf(results, pair).join(" / ")),
  ];
  const text = [
    "Each store has three members. Ratios are taken within a round.",
    "Local, optimistic and bounded (`maxAgeMs=1000`) reads are compared with etcd's serializable reads.",
  ].join(" ");
  return section("One machine", text, head, rows, 1);
}

function usage(results: Results): string | null {
  const rows = (results.usage ?? []).map(({ candidate, idleCpuPercent, serverMiB }) => [
    nameOf(results, candidate),
    number(idleCpuPercent ?? Number.NaN, 1),
    spread(serverMiB, 0),
  ]);
  const text = [
    "The idle CPU time is that of all members before the first request, without Temporal.",
    "The resident memory is that of each server process (etcd: each member) at the end of each turn.",
  ].join(" ");
  return section(
    "Idle CPU time and memory",
    text,
    ["store", "idle, % of a core", "a server's memory, MiB"],
    rows,
    1,
  );
}

function cpuTime(results: Results): string | null {
  const rows = Object.values(onMachine).flatMap((workload) =>
    candidatesOf(results).flatMap((candidate) => {
      const runs = runsOf(results, "machine", workload, candidate).filter(
        ({ cpuMs }) => cpuMs !== null,
      );
      const groups = (["store", "temporal", "generator"] as const).map((group) =>
        runs.map((run) => cpuMsPerKey(run, workload, group)),
      );
      return runs.length === 0
        ? []
        : [
            [
              workload.title,
              nameOf(results, candidate),
              ...groups.map((each) => formatNumber(median(each), 3)),
            ],
          ];
    }),
  );
  const text =
    "Milliseconds for each key. The members of Epoxy are its servers, workers and Redis. Temporal takes no part in a request.";
  return section(
    "CPU time on one machine",
    text,
    ["workload", "store", "all members", "Temporal", "load generator"],
    rows,
    2,
  );
}

function cold(results: Results): string | null {
  const candidates = ["etcd" as const, ...buildsOf(results)];
  const builds = buildsOf(results);
  const runs = results.runs.filter(({ round }) => round === "cold");
  const rows = [singleP50, singleCpu, rateOf(onMachine.writes64), rateOf(onMachine.reads)]
    .filter(({ workload }) => runs.some((run) => run.workload === workload.id))
    .map(({ title, workload, digits, of }) => {
      const coldOf = (id: CandidateId) =>
        runs.filter((run) => run.candidate === id && run.workload === workload.id).map(of)[0] ??
        Number.NaN;
      const values = candidates.map((candidate) => number(coldOf(candidate), digits));
      return [
        title,
        ...values,
        ...builds.map((build) => number(coldOf(build) / coldOf("etcd"), 2)),
      ];
    });
  const head = [
    "what",
    ...namesOf(results, candidates),
    ...namesOf(results, builds).map((name) => `${name} / etcd`),
  ];
  return runs.length === 0
    ? null
    : section("Cold", "The first run of each workload on a new cluster, once.", head, rows, 1);
}

function regions(results: Results, part: RegionPart): string | null {
  const all = regionsOf[part];
  const rows = Object.values(acrossRegions).flatMap((workload) =>
    seriesOf(results, part, workload).map((series, index) => [
      index === 0 ? workload.title : "",
      titleOf(results, series),
      ...latencyCells(series, all),
      ...percentiles.map((each) =>
        spread(
          series.runs.map((run) => multipleOfLimit(run, part, each)),
          2,
        ),
      ),
    ]),
  );
  const limits = [
    "the network's limit",
    "",
    ...all.map((region) => formatNumber(limitMs(all, region))),
    "",
    "",
  ];
  const head = [
    "workload",
    "store",
    ...all.map((region) => regionNames[region]),
    "p50 / limit",
    "p99 / limit",
  ];
  const text = [
    "Each region has p50/p99 in ms. The limit is the round trip to the nearest quorum, and a multiple of it is the mean over the regions.",
    "etcd's leader moves on in each round, so its rows have fewer runs.",
  ].join(" ");
  return rows.length === 0
    ? null
    : section(`${part === "three" ? "Three" : "Five"} regions`, text, head, [limits, ...rows], 2);
}

function activity(results: Results, part: RegionPart): string | null {
  const rows = Object.values(acrossRegions).flatMap((workload) =>
    buildsOf(results).flatMap((build) => {
      const runs = runsOf(results, part, workload, build).flatMap((run) => run.activity ?? []);
      const percents = (["ranMs", "waitedMs"] as const).map(
        (name) => (100 * totalOf(runs, name)) / totalOf(runs, "elapsedMs"),
      );
      const counts = (["fastCommits", "slowCommits", "hedges", "recoveries"] as const).map((name) =>
        totalOf(runs, name),
      );
      return runs.length === 0
        ? []
        : [
            [
              workload.title,
              nameOf(results, build),
              ...[...percents, ...counts].map((each) => number(each, 0)),
            ],
          ];
    }),
  );
  const head = [
    "workload",
    "store",
    "running, %",
    "in the run queue, %",
    "fast path",
    "slow path",
    "hedges",
    "recoveries",
  ];
  const text =
    "The shares of time are those of a server's main thread. The counts are of all servers and rounds.";
  return section(`Epoxy's servers in ${part} regions`, text, head, rows, 2);
}

function reads(results: Results, part: RegionPart): string | null {
  const all = regionsOf[part];
  const rows = Object.values(underWrites).flatMap((workload) =>
    seriesOf(results, part, workload).map((series, index) => {
      const percents = series.runs.flatMap(({ localShare }) =>
        localShare === undefined ? [] : [100 * localShare],
      );
      return [
        index === 0 ? workload.title : "",
        titleOf(results, series),
        ...latencyCells(series, all, 1),
        spread(multiplesOfLocal(results, series.runs), 2),
        percents.length === 0 ? "" : spread(percents, 1),
      ];
    }),
  );
  const { readersEach, intervalMs, writersEach } = readsBesideWrites;
  const head = [
    "read",
    "store",
    ...all.map((region) => regionNames[region]),
    "p50 / local read",
    "served locally, %",
  ];
  const text = `Each region has p50/p99 in ms. It gets ${(readersEach * 1_000) / intervalMs} reads a second, while ${writersEach} clients in each region write other keys.`;
  return section(`Reads under a write load in ${part} regions`, text, head, rows, 2);
}

function roundTrips({ roundTrips }: Results): string | null {
  const rows = roundTrips.map(({ from, to, measuredMs }) => [
    `${regionNames[from]} and ${regionNames[to]}`,
    formatNumber(roundTripMs(from, to), 2),
    formatNumber(measuredMs, 2),
  ]);
  return section(
    "The relay",
    "Round trips in ms, without load.",
    ["between", "configured", "measured"],
    rows,
    1,
  );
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
  const none =
    results.losses === undefined
      ? "No request failed."
      : "No request failed, except during a fault.";
  const requests =
    section("Failed requests", text, ["run", "store", "first error", "failed"], rows, 3) ?? none;
  return [requests, ...results.incidents.map((incident) => `**Incident.** ${incident}`)].join(
    "\n\n",
  );
}
