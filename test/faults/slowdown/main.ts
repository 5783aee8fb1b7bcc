/**
 * `npm run faults -- slowdown`: how much one region's fault delays the others, in virtual time.
 * Without options it runs the whole matrix. It prints WORST/MEDIAN in quorum round trips, and !N
 * for failed or unfinished requests. It exits with 1 if a cell exceeds a bound.
 *   --parts replicas,client   call the replicas directly, or use the client library (which runs
 *                             with three regions)
 *   --regions 3,5             CA, VA and EU, or also OR and JP
 *   --servers 1,2             the servers in each region
 *   --faults crash,loss       default: all (test/faults/slowdown/README.md)
 *   --bad EU,VA               the region with the fault. Default: each in turn
 *   --seeds 3 --from 1        the number of seeds, and the first
 *   --seconds 6               the duration of each fault
 *   --limits JSON             overrides limits of protocol/limits.ts
 *   --ms                      prints milliseconds, as the client's part always does
 *   --observe                 also checks the simulator's invariants
 *   --failures-only           checks only for failed requests and lost leases, because a new seed
 *                             may exceed a measured bound
 */
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { addCounts } from "../../../sim/coverage.ts";
import { CLIENT_FAULTS, exceededBounds, failuresIn, isEdge } from "./bounds.ts";
import { FAULTS } from "./faults.ts";
import { runCell, worstOf } from "./run.ts";
import type { Cell, Result } from "./scene.ts";

const REGIONS = ["CA", "VA", "EU", "OR", "JP"];
const LEARNER = "BR";
const REPLICA_COLUMNS = [
  "write",
  "read",
  "list",
  "bounded",
  "other",
  "fresh",
  "watch",
  "renew",
  "edge read",
  "edge list",
  "own",
  "own fresh",
];
const CLIENT_COLUMNS = ["put fresh", "put", "get", "lock", "other lock", "write"];
/** These writes wait for the bad region's own store or CPU, so round trips do not measure them. */
const isOwn = (column: string): boolean => column.startsWith("own");

const values = readOptions(import.meta.url, {
  parts: { type: "string" },
  regions: { type: "string" },
  servers: { type: "string" },
  faults: { type: "string" },
  bad: { type: "string" },
  seeds: { type: "string", default: "3" },
  from: { type: "string", default: "1" },
  seconds: { type: "string", default: "6" },
  limits: { type: "string" },
  ms: { type: "boolean", default: false },
  observe: { type: "boolean", default: false },
  "failures-only": { type: "boolean", default: false },
});

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function chosen(
  option: "parts" | "regions" | "servers" | "faults" | "bad",
  all: readonly string[],
): readonly string[] {
  const given = values[option]?.split(",") ?? all;
  return given.every((name) => all.includes(name))
    ? given
    : refuse(`--${option} takes a list of ${all.join(", ")}.`);
}

function positive(option: "seeds" | "from" | "seconds"): number {
  return /^[1-9]\d*$/.test(values[option])
    ? Number(values[option])
    : refuse(`--${option} takes a positive integer.`);
}

function commandOf({ throughClient, regions, servers, fault, bad, seed, seconds }: Cell): string {
  const table = `--parts ${throughClient ? "client" : "replicas"} --regions ${regions.length} --servers ${servers}`;
  const extras = `${values.limits === undefined ? "" : ` --limits '${values.limits}'`}${values.observe ? " --observe" : ""}`;
  return `npm run faults -- slowdown ${table} --faults ${fault} --bad ${bad} --from ${seed} --seeds 1 --seconds ${seconds}${extras}`;
}

function printRow(entries: readonly string[]): void {
  const line = entries.map((entry) => entry.padEnd(11)).join(" ");
  console.log(line.trimEnd());
}

function formatColumn(results: readonly Result[], column: string, isInMs: boolean): string {
  const { worstMs, medianMs, worstR, medianR, failed } = worstOf(
    results.flatMap(({ columns }) => columns.get(column) ?? []),
  );
  const latencies = isInMs
    ? `${worstMs.toFixed(0)}/${medianMs.toFixed(0)}`
    : `${worstR.toFixed(1)}/${medianR.toFixed(1)}`;
  return failed > 0 ? `${latencies}!${failed}` : latencies;
}

const seeds = Array.from({ length: positive("seeds") }, (_, i) => positive("from") + i);
const common = {
  seconds: positive("seconds"),
  limits: JSON.parse(values.limits ?? "{}"),
  isObserved: values.observe,
};
const failures: string[] = [];
let cells = 0;

async function runAndCheck(cell: Cell): Promise<Result[]> {
  cells++;
  const fail = (why: string) => failures.push(`${why}\n  ${commandOf(cell)}`);
  try {
    const result = await runCell(cell);
    const exceeded = values["failures-only"] ? failuresIn(result) : exceededBounds(result);
    if (exceeded.length > 0) fail(exceeded.join("; "));
    return [result];
  } catch (error) {
    fail(String(error));
    return [];
  }
}

async function runTable(
  throughClient: boolean,
  regions: readonly string[],
  servers: number,
): Promise<void> {
  const faults = chosen("faults", Object.keys(FAULTS)).filter(
    (fault) => !throughClient || CLIENT_FAULTS.includes(fault),
  );
  const bads = chosen("bad", REGIONS).filter((bad) => regions.includes(bad));
  if (faults.length === 0 || bads.length === 0 || (throughClient && regions.length > 3)) return;
  // The learner is left out beside two servers, whose cells take the most time.
  const learner = throughClient || servers > 1 ? undefined : LEARNER;
  const columns = (throughClient ? CLIENT_COLUMNS : REPLICA_COLUMNS).filter(
    (column) => learner !== undefined || !isEdge(column),
  );
  const isInMs = throughClient || values.ms;
  console.log(
    `\n${regions.join(", ")}; servers in each: ${servers}; bad: ${bads.join(", ")}; worst/median in ${isInMs ? "ms" : "R, own in ms"}`,
  );
  const table = { ...common, throughClient, regions, servers, learner };
  printRow(["fault", ...columns]);
  for (const fault of faults) {
    const results: Result[] = [];
    for (const bad of bads)
      for (const seed of seeds)
        results.push(...(await runAndCheck({ ...table, fault, bad, seed })));
    const total = new Map<string, number>();
    for (const { counts } of results) addCounts(total, counts);
    const counted = [...total].map(([what, times]) => `${what} ${times}`).sort();
    printRow([
      fault,
      ...columns.map((column) => formatColumn(results, column, isInMs || isOwn(column))),
      counted.join(", "),
    ]);
  }
}

console.log(`seeds: ${seeds.join(", ")}`);
// Capturing the stack traces of rejected requests takes a tenth of the time.
if (!values.observe) Error.stackTraceLimit = 0;
for (const part of chosen("parts", ["replicas", "client"]))
  for (const regions of chosen("regions", ["3", "5"]))
    for (const servers of chosen("servers", ["1", "2"]))
      await runTable(part === "client", REGIONS.slice(0, Number(regions)), Number(servers));
if (cells === 0) refuse("These options select no cell. See --help.");
console.log(["", ...failures, `${cells} cells, ${failures.length} failed`].join("\n"));
reportCounts({ cells });
process.exitCode = failures.length > 0 ? 1 : 0;
