/**
 * `npm run bench -- consul`: the latency of the Consul gateway beside the native API across three
 * emulated regions, and then the cost of blocked queries to one gateway in front of one datacenter.
 * CPU time and memory need Linux.
 *   --pairs N           of each call; default 30
 *   --warmup-seconds N  of each part; default 15
 *   --queries N         blocked at most; default 5000
 *   --writes N          of each measurement; default 2000
 *   --rounds N          of these measurements; default 3
 *   --port N            the first of some hundred; default 18700
 */
import { integer, numberOf } from "../cli/context.ts";
import { readOptions } from "../scripts/options.mjs";
import { measureBlocked } from "./consul/blocked.ts";
import { compareLatency } from "./consul/latency.ts";
import { describeHardware, describeLoadAverage } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";

const options = readOptions(import.meta.url, {
  pairs: { type: "string", default: "30" },
  queries: { type: "string", default: "5000" },
  rounds: { type: "string", default: "3" },
  "warmup-seconds": { type: "string", default: "15" },
  writes: { type: "string", default: "2000" },
  port: { type: "string", default: "18700" },
});

await runBenchmark(async (signal) => {
  const settings = {
    pairs: integer("--pairs", options.pairs, { min: 1, max: 1_000 }),
    // A gateway holds 10,000, including the matched one.
    queries: integer("--queries", options.queries, { min: 10, max: 9_999 }),
    rounds: integer("--rounds", options.rounds, { min: 1, max: 100 }),
    warmUpSeconds: numberOf("--warmup-seconds", options["warmup-seconds"], 0.1, 600),
    writes: integer("--writes", options.writes, { min: 1, max: 100_000 }),
    port: integer("--port", options.port, { min: 1_024, max: 65_000 }),
  };
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  await withScope(signal, (scope) => compareLatency(scope, settings));
  await withScope(signal, (scope) => measureBlocked(scope, settings));
  console.log(`\nAt the end: ${describeLoadAverage()}`);
});
