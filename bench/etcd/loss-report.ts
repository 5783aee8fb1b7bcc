/**
 * The tables of the faults in one region: an overview of each figure, and each healthy region for
 * each class of keys.
 */
import { formatNumber } from "../paired/report.ts";
import {
  faults,
  type KeyClass,
  keyClasses,
  keyTitles,
  type OutageFigure,
  quorumMs,
  slowDisk,
  worstMs,
} from "./loss.ts";
import { regionNames, regionsOf } from "./network.ts";
import { type LossRun, type LossSubject, lossesOf, nameOf, type Results } from "./results.ts";
import { buildsOf, section, spread } from "./tables.ts";

export function lossSections(results: Results): (string | null)[] {
  const first = results.losses?.[0];
  if (first === undefined) return [];
  const loads = subjectsOf(results).map((subject) => {
    const percents = faults
      .flatMap((fault) => lossesOf(results, fault, subject))
      .flatMap(({ cpuPercent }) => cpuPercent ?? []);
    return `${titleOf(results, subject)} ${spread(percents, 0)}`;
  });
  const method = `${methodOf(first)} The CPU time of all members before the fault, in % of a core: ${loads.join(", ")}.`;
  return [
    overview(results, "pauseMs", "the longest pause", method),
    overview(results, "slowestMs", "the slowest write", "A write's latency includes its retries."),
    overview(
      results,
      "medianMs",
      "the median write",
      "These are the writes that began during the fault.",
    ),
    ...keyClasses.map((keys) => byRegion(results, keys)),
  ];
}

function subjectsOf(results: Results): LossSubject[] {
  return [...buildsOf(results), "etcd", "follower"];
}

function titleOf(results: Results, subject: LossSubject): string {
  if (subject === "follower") return "etcd, at a follower";
  return subject === "etcd" ? "etcd, at the leader" : nameOf(results, subject);
}

function overview(
  results: Results,
  figure: OutageFigure,
  title: string,
  text: string,
): string | null {
  const subjects = subjectsOf(results);
  const rows = faults.flatMap((fault) =>
    keyClasses.flatMap((keys) => {
      const cells = subjects.map((subject) =>
        lossesOf(results, fault, subject)
          .map((run) => worstMs(run, keys, figure))
          .filter(Number.isFinite),
      );
      return cells.flat().length === 0
        ? []
        : [[fault, keyTitles[keys], ...cells.map((values) => spread(values, 0))]];
    }),
  );
  const head = ["fault", "writes to", ...subjects.map((subject) => titleOf(results, subject))];
  return section(`A fault in one region: ${title}`, text, head, rows, 2);
}

function byRegion(results: Results, keys: KeyClass): string | null {
  const subjects = subjectsOf(results);
  const rows = faults.flatMap((fault) =>
    regionsOf.three.flatMap((lost) =>
      regionsOf.three.flatMap((region, member) => {
        const outages = subjects.map((subject) =>
          lossesOf(results, fault, subject)
            .flatMap((run) => (run.lost === lost ? run.survivors : []))
            .flatMap((survivor) => (survivor.member === member ? [survivor[keys]] : [])),
        );
        if (outages.flat().length === 0) return [];
        const cells = (["pauseMs", "slowestMs"] as const).flatMap((figure) =>
          outages
            .map((rounds) => rounds.map((outage) => outage[figure]))
            .map((values) => spread(values, 0)),
        );
        return [
          [fault, regionNames[lost], regionNames[region], formatNumber(quorumMs(lost)), ...cells],
        ];
      }),
    ),
  );
  const figures = ["pause", "slowest write"].flatMap((what) =>
    subjects.map((subject) => `${what}, ${titleOf(results, subject)}`),
  );
  const text =
    "The round trip is that between the healthy regions. The fault moves on in each round, so a row has fewer runs.";
  return section(
    `Each healthy region: ${keyTitles[keys]}`,
    text,
    ["fault", "in", "client", "round trip", ...figures],
    rows,
    3,
  );
}

function methodOf({ timing, electionTimeoutMs }: LossRun): string {
  return [
    "Times are in ms, at the healthy region with the higher figure. A pause is the time between two consecutive successful responses.",
    `Each healthy region writes a fresh key every ${timing.intervalMs} ms and the shared key every ${timing.contendedIntervalMs} ms,`,
    `which are therefore the shortest possible pauses. The region with the fault writes the shared key every ${timing.intervalMs} ms.`,
    `A request is retried at the same member after ${formatNumber(timing.timeoutMs)} ms, or ${formatNumber(slowDisk.timeoutMs)} ms with a slow disk.`,
    `A slow disk adds ${slowDisk.syncMs} ms to each sync. It and a cut link last ${formatNumber(timing.afterMs)} ms.`,
    `etcd's election timeout is ${formatNumber(electionTimeoutMs)} ms.`,
  ].join(" ");
}
