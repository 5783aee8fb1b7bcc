/**
 * `npm run bench -- catch-up`: the CPU time in which a replica catches up on a backlog, and on a
 * tenth of it. The replica runs on the in-memory store in virtual time, and its peers serve a
 * generated log.
 *   --instances N     the longer backlog; default 400000
 *   --rate N          commits a second during the catch-up; default 100
 *   --only NAME,NAME  of even, uneven, quiet, hot, epoch and lost-peer; default all
 */
import { readOptions } from "../scripts/options.mjs";
import { type Backlog, measureCatchUp } from "./catch-up/measure.ts";

const WARM_UP_INSTANCES = 5_000;
const uneven = { share: 0.75, isHot: false };
const workloads = new Map<string, Omit<Backlog, "instances" | "perSecond">>([
  ["even", { ...uneven, share: 0.5 }],
  ["uneven", uneven],
  ["quiet", { ...uneven, share: 0.99 }],
  ["hot", { ...uneven, isHot: true }],
  ["epoch", { ...uneven, endsEpoch: true }],
  ["lost-peer", { ...uneven, losesPeer: true }],
]);

const options = readOptions(import.meta.url, {
  instances: { type: "string", default: "400000" },
  rate: { type: "string", default: "100" },
  only: { type: "string", default: [...workloads.keys()].join(",") },
});
const longer = Number(options.instances);
const perSecond = Number(options.rate);
const names = options.only.split(",");
if (
  !Number.isInteger(longer) ||
  longer < 10 ||
  !Number.isInteger(perSecond) ||
  perSecond < 0 ||
  names.some((name) => !workloads.has(name))
) {
  console.error(
    "--instances must be an integer from 10, --rate an integer from 0, and --only a list of the workloads in --help",
  );
  process.exit(2);
}

console.log(
  "| workload | instances | CPU time | virtual time | for each instance: lookups | ids listed | fetches | CPU time against a tenth |",
);
console.log(`| --- |${" ---: |".repeat(7)}`);
for (const [name, workload] of [...workloads].filter(([name]) => names.includes(name))) {
  await measureCatchUp({ ...workload, perSecond, instances: Math.min(longer, WARM_UP_INSTANCES) });
  let tenthSeconds: number | null = null;
  for (const instances of [Math.round(longer / 10), longer]) {
    const { cpuSeconds, virtualSeconds, lookups, listed, fetched } = await measureCatchUp({
      ...workload,
      perSecond,
      instances,
    });
    const times = [cpuSeconds, virtualSeconds].map((seconds) => `${seconds.toFixed(1)} s`);
    const counts = [lookups, listed, fetched].map((count) => (count / instances).toFixed(1));
    const ratio = tenthSeconds === null ? "" : `${(cpuSeconds / tenthSeconds).toFixed(1)} ×`;
    console.log(`| ${[name, instances, ...times, ...counts, ratio].join(" | ")} |`);
    tenthSeconds = cpuSeconds;
  }
}
