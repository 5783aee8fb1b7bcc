/**
 * `npm run sim`: runs simulator seeds one after another. Exits with code 1 if an invariant was
 * violated, or if 250 seeds without overrides miss an event of the coverage group `edge`.
 *   --seeds N       how many; default 100
 *   --from S        the first seed; default 1
 *   --replicas N    overrides what the seed draws
 *   --operations N  overrides what the seed draws
 *   --trace         prints each run's trace
 *   --narrow        limits bandwidth in every run, not in a quarter
 *   --servers N     the servers of each datacenter; by default two in a quarter of the runs, and
 *                   otherwise one
 *   --forgetting    purges tombstones in every run, not in a third
 *   --leases        adds lease holders to every run, not to four in five
 *   --bounded       adds reads with a bounded age to every run, not to two in five
 *   --outage        adds an outage that outlasts the bound of the log to every run, not to a
 *                   quarter
 *   --learners      adds up to four learners with their own readers to every run, not to a quarter
 *   --load          adds an open-loop load on hot keys to every run, not to a few, and checks that
 *                   its requests finish in time
 *   --baseline COMMIT
 *                   mixes this build with that commit, and adds at least two learners to every
 *                   run. The baseline runs the learners in odd seeds, and the voters in even ones
 */
import { reportCounts } from "../scripts/counts.mjs";
import { readOptions } from "../scripts/options.mjs";
import { loadBuild } from "./builds.ts";
import { addCounts, formatCoverage, missingRequired, reachedInRun } from "./coverage.ts";
import { formatFailure, replayCommand } from "./failure-report.ts";
import { runSeed } from "./run.ts";

/** So many seeds reach each required event several times. */
const LONG_CAMPAIGN = 250;

const values = readOptions(import.meta.url, {
  seeds: { type: "string", default: "100" },
  from: { type: "string", default: "1" },
  replicas: { type: "string" },
  servers: { type: "string" },
  operations: { type: "string" },
  trace: { type: "boolean", default: false },
  narrow: { type: "boolean", default: false },
  leases: { type: "boolean", default: false },
  bounded: { type: "boolean", default: false },
  outage: { type: "boolean", default: false },
  learners: { type: "boolean", default: false },
  load: { type: "boolean", default: false },
  forgetting: { type: "boolean", default: false },
  baseline: { type: "string" },
});
const count = Number(values.seeds);
const from = Number(values.from);
if (!/^[1-9]$/.test(values.servers ?? "1")) {
  console.error("--servers is a number from 1 to 9");
  process.exit(2);
}
const fixed = {
  replicas: values.replicas === undefined ? undefined : Number(values.replicas),
  servers: values.servers === undefined ? undefined : Number(values.servers),
  operations: values.operations === undefined ? undefined : Number(values.operations),
  narrow: values.narrow || undefined,
  leases: values.leases || undefined,
  bounded: values.bounded || undefined,
  outage: values.outage || undefined,
  learners: values.learners || undefined,
  load: values.load || undefined,
  purgesTombstones: values.forgetting || undefined,
  baseline:
    values.baseline === undefined
      ? undefined
      : { commit: values.baseline, build: await loadBuild(values.baseline) },
};

const startMs = performance.now();
const failed: string[] = [];
const undecided: string[] = [];
const coverage = new Map<string, number>();
const seedsWith = new Map<string, number>();
let virtualMs = 0;
let operations = 0;
let events = 0;
for (let seed = from; seed < from + count; seed++) {
  const result = await runSeed({ seed, ...fixed, keepsLines: values.trace });
  virtualMs += result.virtualMs;
  operations += result.history.length;
  events += result.events;
  addCounts(coverage, result.coverage);
  for (const name of reachedInRun(result.coverage))
    seedsWith.set(name, (seedsWith.get(name) ?? 0) + 1);
  if (result.undecided !== null) undecided.push(replayCommand({ seed, ...fixed }));
  if (result.violation !== null) {
    failed.push(replayCommand({ seed, ...fixed }));
    // Trace lines are not kept by default, for speed. Running the seed again reproduces them.
    const traced = values.trace ? result : await runSeed({ seed, ...fixed, keepsLines: true });
    console.log(formatFailure(traced, fixed));
  }
  if (values.trace)
    console.log(`seed ${seed}: hash ${result.hash}, ${JSON.stringify(result.plan)}`);
  if ((seed - from + 1) % 50 === 0)
    console.log(`${seed - from + 1} seeds, ${failed.length} violations, ${rate()}`);
}

function rate(): string {
  const seconds = (performance.now() - startMs) / 1000;
  return `${seconds.toFixed(1)} s, ${(virtualMs / 1000 / seconds).toFixed(1)} simulated seconds a second`;
}

console.log(
  `${count} seeds from ${from}: ${operations} operations, ${events} events, ${(virtualMs / 1000).toFixed(0)} simulated seconds, ${rate()}`,
);
console.log(formatCoverage(coverage));
for (const [name, seeds] of seedsWith)
  console.log(`  ${seeds} of ${count} seeds reached "${name}"`);
if (undecided.length > 0)
  console.log(
    `the linearizability check was undecided for ${undecided.length} seeds; every other invariant was checked:\n${undecided.join("\n")}`,
  );
console.log(
  failed.length === 0 ? "no violations" : `${failed.length} violations:\n${failed.join("\n")}`,
);
const isLong = count >= LONG_CAMPAIGN && Object.values(fixed).every((value) => value === undefined);
const missing = isLong ? missingRequired(coverage) : [];
if (missing.length > 0) console.log(`required, but never reached: ${missing.join("; ")}`);
reportCounts({ runs: count, undecided: undecided.length });
process.exitCode = failed.length + missing.length === 0 ? 0 : 1;
