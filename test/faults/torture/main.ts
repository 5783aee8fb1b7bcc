/**
 * `npm run faults -- torture`: the fault campaign.
 *   --suite NAME, --case NAME   only those (repeatable)
 *   --seed TEXT                 of the first run; default: the time
 *   --seconds N                 of faults in each run
 *   --runs N                    of each case; default 1
 *   --datacenters 3|5           default: as the case says
 *   --out DIR                   of the report; default .epoxy/torture
 *   --param NAME=NUMBER         a size of the cases that have one of this name (repeatable)
 *   --rest-ms N                 the longest rest of a client between two operations: more of it for
 *                               several campaigns at once
 *   --edge-ms N                 of healthy load before the faults, and again after the healing;
 *                               default 5000
 *   --sum FILE, --figures FILE  also appends the Markdown report to this file
 *   --baseline COMMIT|DIR       runs a part of the cluster from that commit, or from the built
 *                               checkout in that folder
 *   --list                      shows what there is
 * Exits with code 1 if a run failed.
 */

import { execFileSync } from "node:child_process";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { baselineLauncher } from "../../../bench/etcd/programs.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { readOptions } from "../../../scripts/options.mjs";
import { baselineProcesses } from "./baseline.ts";
import { suites } from "./catalog.ts";
import { startTortureCluster, type TortureCluster } from "./cluster.ts";
import { lineOf, markdownOf, writeReport } from "./report.ts";
import type { Result } from "./result.ts";
import { runCase } from "./run.ts";

const values = readOptions(import.meta.url, {
  suite: { type: "string", multiple: true },
  case: { type: "string", multiple: true },
  seed: { type: "string", default: String(Date.now()) },
  seconds: { type: "string" },
  datacenters: { type: "string" },
  runs: { type: "string", default: "1" },
  out: { type: "string", default: join(".epoxy", "torture") },
  param: { type: "string", multiple: true, default: [] },
  "rest-ms": { type: "string" },
  "edge-ms": { type: "string", default: "5000" },
  sum: { type: "string" },
  figures: { type: "string" },
  baseline: { type: "string" },
  list: { type: "boolean", default: false },
});
const edgeMs = Number(values["edge-ms"]);
if (!Number.isFinite(edgeMs) || edgeMs < 0)
  refuse(`--edge-ms ${values["edge-ms"]}: a number from 0 is wanted`);
/**
 * The time allowed from the end of the last fault until every datacenter serves linearizable reads.
 */
const healedWithinMs = 15_000;
/**
 * A busy key may wait for the recovery of what a lost datacenter has begun there; every client of a
 * datacenter may wait for such a key.
 */
const respondsWithinMs = 10_000;

const params = Object.fromEntries(
  values.param.map((each) => {
    const [name = "", value] = each.split("=");
    if (!Number.isFinite(Number(value ?? "none"))) refuse(`--param ${each}: NAME=NUMBER is wanted`);
    return [name, Number(value)];
  }),
);
const rest = values["rest-ms"] === undefined ? {} : { restMsMax: Number(values["rest-ms"]) };
for (const name of values.suite ?? [])
  if (!suites.some(({ suite }) => suite === name))
    refuse(`There is no suite "${name}": see --list`);
for (const name of values.case ?? [])
  if (!suites.some(({ cases }) => cases.some((each) => each.name === name)))
    refuse(`There is no case "${name}": see --list`);
const wanted = suites
  .filter(({ suite }) => values.suite === undefined || values.suite.includes(suite))
  .flatMap(({ suite, cases }) => cases.map((torture) => ({ suite, torture })))
  .filter(({ torture }) =>
    values.case === undefined ? torture.mustLose !== true : values.case.includes(torture.name),
  );

if (values.list || wanted.length === 0) {
  for (const { suite, cases } of suites)
    for (const { name, what, seconds, params = {} } of cases) {
      const sizes = Object.entries(params).map(([param, value]) => `, ${param}=${value}`);
      console.log(`${suite} ${name} (${seconds} s${sizes.join("")}): ${what}`);
    }
  process.exitCode = wanted.length === 0 ? 2 : 0;
} else {
  process.exitCode = await campaign();
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

async function campaign(): Promise<number> {
  const baseline =
    values.baseline === undefined
      ? undefined
      : await baselineLauncher(values.baseline, new AbortController().signal).catch(
          (error: Error) => refuse(error.message),
        );
  const commit =
    baseline === undefined ? commitOf() : `${commitOf()}, mixed with ${values.baseline}`;
  const results: Result[] = [];
  let cluster: TortureCluster | null = null;
  let isSigned = false;
  const stopped = { is: false };
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    process.once(signal, () => {
      stopped.is = true;
    });
  }
  try {
    for (let i = 0; i < Number(values.runs); i++) {
      for (const { suite, torture } of wanted) {
        if (stopped.is) break;
        const lacks = torture.needs?.() ?? null;
        if (lacks !== null) {
          console.log(`left out: ${torture.name} needs ${lacks}`);
          continue;
        }
        const { signed = false, haproxy = false, servers = 1, store = "redis" } = torture;
        const datacenters = Number(values.datacenters ?? torture.datacenters ?? 3);
        const fits =
          cluster?.datacenters.length === datacenters &&
          cluster.apis(1).length === servers &&
          cluster.hasHaproxy === haproxy &&
          isSigned === signed;
        if (cluster !== null && !(fits && cluster.stores.kindOf(1) === store))
          cluster = await end(cluster);
        cluster ??= await startTortureCluster(datacenters, {
          signed,
          servers,
          haproxy,
          baseline,
          stores: Array(datacenters).fill(store),
        });
        if (baseline !== undefined)
          console.log(
            `from ${values.baseline}: ${baselineProcesses(cluster.folder, baseline).join(", ")}`,
          );
        isSigned = signed;
        const faultsMs = Number(values.seconds ?? torture.seconds) * 1000;
        const phases = {
          healthyMs: edgeMs,
          faultsMs,
          healedMs: edgeMs,
          healedWithinMs,
          respondsWithinMs,
        };
        const result = await runCase(cluster, {
          suite,
          torture: { ...torture, ...rest },
          seed: `${values.seed}.${i}`,
          phases,
          params,
        });
        results.push(result);
        console.log(lineOf(result));
        for (const violation of result.violations)
          console.log(`  ${violation.slice(0, 3_000).replaceAll("\n", "\n    ")}`);
        // Replace a cluster after a violation, or the next run would report it again.
        if (
          torture.destroysCluster === true ||
          torture.mustLose === true ||
          result.violations.length > 0
        )
          cluster = await end(cluster);
        writeReport(values.out, commit, results);
      }
    }
  } finally {
    if (cluster !== null) await cluster.end();
  }
  for (const file of [values.sum, values.figures])
    if (file !== undefined) appendFileSync(file, markdownOf(commit, results));
  const failed = results.filter(({ violations }) => violations.length > 0).length;
  console.log(`${results.length} runs, ${failed} failed; the report is in ${values.out}`);
  const undecided = results.filter(({ verdict }) => verdict === "unknown").length;
  reportCounts({
    runs: results.length,
    undecided,
    skipped: wanted.length * Number(values.runs) - results.length,
  });
  return failed === 0 ? 0 : 1;
}

async function end(cluster: TortureCluster): Promise<null> {
  await cluster.end();
  return null;
}

function commitOf(): string {
  try {
    const head = execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
    const changed =
      execFileSync("git", ["status", "--porcelain"], { encoding: "utf8" }).trim() !== "";
    return changed ? `${head} with changes` : head;
  } catch {
    return "unknown";
  }
}
