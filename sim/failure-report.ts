/**
 * Formats a failed run: the violation, the command that replays it, and the last trace lines about
 * the instances involved.
 */
import type { RunOptions, RunResult } from "./run.ts";

const LINES_MAX = 250;

export function replayCommand({
  seed,
  replicas,
  servers,
  operations,
  narrow,
  leases,
  purgesTombstones,
  bounded,
  load,
  outage,
  learners,
  baseline,
}: RunOptions): string {
  const more = [
    replicas === undefined ? "" : ` --replicas ${replicas}`,
    servers === undefined ? "" : ` --servers ${servers}`,
    operations === undefined ? "" : ` --operations ${operations}`,
    narrow === true ? " --narrow" : "",
    leases === true ? " --leases" : "",
    purgesTombstones === true ? " --forgetting" : "",
    bounded === true ? " --bounded" : "",
    load === true ? " --load" : "",
    outage === true ? " --outage" : "",
    learners === true ? " --learners" : "",
    baseline === undefined ? "" : ` --baseline ${baseline.commit}`,
  ];
  return `npm run sim -- --seeds 1 --from ${seed}${more.join("")} --trace`;
}

export function formatFailure(result: RunResult, fixed: Omit<RunOptions, "seed"> = {}): string {
  const { seed, violation, trace, plan, replicas } = result;
  if (violation === null) return `seed ${seed}: nothing is wrong`;
  return [
    `seed ${seed}: ${violation.invariant} at ${(violation.atMs / 1000).toFixed(3)} s of ${replicas} replicas: ${violation.message}`,
    `replay: ${replayCommand({ seed, ...fixed })}`,
    `plan: ${JSON.stringify(plan)}`,
    ...trace.about(violation.ids, LINES_MAX),
  ].join("\n");
}
