/** The tables of the loss of a region, one for each class of keys. */
import { formatNumber } from "../paired/report.ts";
import { faults, type KeyClass, keyClasses, keyTitles, quorumMs } from "./loss.ts";
import { regionNames, regionsOf } from "./network.ts";
import { type LossRun, lossesOf, type Results } from "./results.ts";
import { buildsOf, namesOf, section, spread } from "./tables.ts";

export function lossSections(results: Results): (string | null)[] {
  const first = results.losses?.[0];
  if (first === undefined) return [];
  const candidates = ["etcd" as const, ...buildsOf(results)];
  const names = namesOf(results, candidates);
  const head = [
    "fault",
    "lost",
    "survivor",
    "round trip",
    ...["pause", "slowest write"].flatMap((what) => names.map((name) => `${what}, ${name}`)),
  ];
  const rowsOf = (keys: KeyClass) =>
    faults.flatMap((fault) =>
      regionsOf.three.flatMap((lost) =>
        regionsOf.three.flatMap((region, member) => {
          const outages = candidates.map((candidate) =>
            lossesOf(results, fault, candidate)
              .flatMap((run) => (run.lost === lost ? run.survivors : []))
              .flatMap((survivor) => (survivor.member === member ? [survivor[keys]] : [])),
          );
          if (outages.flat().length === 0) return [];
          const cells = (["pauseMs", "slowestMs"] as const).flatMap((figure) =>
            outages.map((rounds) => rounds.map((outage) => outage[figure])).map((values) => spread(values, 0)),
          );
          return [[fault, regionNames[lost], regionNames[region], formatNumber(quorumMs(lost)), ...cells]];
        }),
      ),
    );
  const { intervalMs, contendedIntervalMs } = first.timing;
  const loads = candidates.map((candidate, index) => {
    const percents = faults.flatMap((fault) => lossesOf(results, fault, candidate)).flatMap(({ cpuPercent }) => cpuPercent ?? []);
    return `${names[index]} ${spread(percents, 0)}`;
  });
  const texts = {
    fresh: `${methodOf(first)} The CPU time of all members before the loss, in % of a core: ${loads.join(", ")}.`,
    contended: `The lost region writes one key every ${intervalMs} ms, and each survivor writes it every ${contendedIntervalMs} ms.`,
  };
  return keyClasses.map((keys) => section(`The loss of a region: ${keyTitles[keys]}`, texts[keys], head, rowsOf(keys), 3));
}

function methodOf({ timing, electionTimeoutMs }: LossRun): string {
  return [
    `Times are in ms. Each survivor gets a write every ${timing.intervalMs} ms in an open loop, which is therefore the shortest possible pause.`,
    `A request times out after ${formatNumber(timing.timeoutMs)} ms and is retried.`,
    "The pause is the longest time between two consecutive successful responses, and the slowest write includes its retries.",
    "The round trip is to the survivor's new nearest quorum. The lost region moves on in each round, so a row has fewer runs.",
    `etcd's leader is in the lost region, and its election timeout is ${formatNumber(electionTimeoutMs)} ms.`,
  ].join(" ");
}
