/**
 * `npm run faults -- stack`: the whole-stack fault campaign. Exits with code 1 if a run had a
 * violation, or if 60 or more simulated runs lack an outcome of `sim/expected-outcomes.ts`.
 *   --seeds N       how many runs; default 100
 *   --from S        the first seed; default 1
 *   --processes     on real processes, and not in the simulator; it stops at the first violation
 *   --stores A,B,C  with --processes: the store of each datacenter, redis, postgres or citus;
 *                   default redis,redis,redis
 *   --servers N     the servers of each datacenter, 1 or 2; by default 1 on real processes, and
 *                   drawn by each simulated run
 *   --memory        the simulator's search for collections that grow with finished work
 *   --trace         prints the simulator's trace of each run
 */
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { reachedInRun, recoveryCounts } from "../../../sim/coverage.ts";
import { startTortureCluster } from "../torture/cluster.ts";
import { type StoreKind, storeKinds } from "../torture/stores.ts";
import { runOnProcesses } from "./processes/run.ts";
import { expectedOutcomes, RUNS_FOR_ALL_OUTCOMES } from "./sim/expected-outcomes.ts";
import { runMemorySeed } from "./sim/memory.ts";
import { runStackSeed } from "./sim/run.ts";
import { createTally } from "./tally.ts";

const values = readOptions(import.meta.url, {
  seeds: { type: "string", default: "100" },
  from: { type: "string", default: "1" },
  processes: { type: "boolean", default: false },
  stores: { type: "string" },
  servers: { type: "string" },
  memory: { type: "boolean", default: false },
  trace: { type: "boolean", default: false },
});
const count = Number(values.seeds);
const from = Number(values.from);
const tally = createTally();
const stores = storesOf(values.stores);
const servers = serversOf(values.servers);
const cluster = values.processes
  ? await startTortureCluster(3, { stores, servers, audited: true })
  : null;
const startMs = performance.now();
let runs = 0;
let failed = 0;
let isStopped = false;
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.once(signal, () => {
    isStopped = true;
  });
}
try {
  for (let seed = from; seed < from + count && !isStopped; seed++) {
    const undecidedBefore = undecided();
    const violations =
      cluster === null ? await simulate(seed) : await runOnProcesses(cluster, seed, tally.count);
    if (undecided() > undecidedBefore) tally.count("runs with an undecided history");
    for (const violation of violations) console.log(`seed ${seed}: ${violation}`);
    if (violations.length > 0) {
      failed++;
      console.log(`To repeat it: npm run faults -- stack --seeds 1 --from ${seed}${sameOptions()}`);
    }
    if (++runs % (cluster === null ? 50 : 1) === 0) console.log(summary());
    // The actors of a failed run may still be running.
    if (cluster !== null && failed > 0) break;
  }
} finally {
  await cluster?.end();
}
console.log(`${tally.describe()}\nfrom seed ${from}: ${summary()}`);
const expectsAll = cluster === null && !values.memory && runs >= RUNS_FOR_ALL_OUTCOMES;
const missing = expectsAll ? expectedOutcomes.filter((what) => tally.of(what) === 0) : [];
for (const what of missing) console.log(`No run had the outcome "${what}".`);
reportCounts({
  runs,
  undecided: tally.of("runs with an undecided history"),
  skipped: count - runs,
});
process.exit(failed === 0 && missing.length === 0 ? 0 : 1);

/** Ends the process with exit code 2 if the option is not valid. */
function storesOf(option: string | undefined): StoreKind[] {
  if (option === undefined) return [];
  const names = option.split(",");
  const kinds = names.flatMap((name) => storeKinds.filter((kind) => kind === name));
  if (values.processes && names.length === 3 && kinds.length === 3) return kinds;
  console.error(
    `--stores needs --processes, and three of ${storeKinds.join(", ")}: --processes --stores redis,postgres,postgres`,
  );
  process.exit(2);
}

/** Ends the process with exit code 2 if the option is not valid. */
function serversOf(option: string | undefined): number | undefined {
  if (option === undefined) return undefined;
  if (!values.memory && /^[12]$/.test(option)) return Number(option);
  console.error("--servers is 1 or 2, and cannot be combined with --memory");
  process.exit(2);
}

async function simulate(seed: number): Promise<string[]> {
  const { violation, trace, coverage } = await (values.memory ? runMemorySeed : runStackSeed)(
    seed,
    tally.count,
    {
      keepsLines: values.trace,
      servers,
    },
  );
  for (const [name, times] of recoveryCounts(coverage.counts())) tally.count(name, times);
  for (const name of reachedInRun(coverage.counts())) tally.count(`runs with ${name}`);
  if (values.trace) console.log(trace.about([], Number.POSITIVE_INFINITY).join("\n"));
  return violation === null
    ? []
    : [`${violation.invariant} at ${(violation.atMs / 1000).toFixed(3)} s: ${violation.message}`];
}

function undecided(): number {
  return tally.of("history: unknown") + tally.of("consul history: unknown");
}

function sameOptions(): string {
  const given = Object.entries(values).filter(
    ([name, value]) => name !== "seeds" && name !== "from" && value,
  );
  return given.map(([name, value]) => ` --${name}${value === true ? "" : ` ${value}`}`).join("");
}

function summary(): string {
  return `${runs} runs, ${failed} with violations, ${((performance.now() - startMs) / 1000).toFixed(0)} s`;
}
