/**
 * What Epoxy's servers did during a run. It tells whether latency comes from the protocol or from
 * the shared cores.
 */
import { type CpuUse, threadUseOf } from "../run-queue.ts";

/** Sums over the servers. The times are those of their main threads. */
export type Activity = CpuUse & {
  readonly elapsedMs: number;
  readonly fastCommits: number;
  readonly slowCommits: number;
  readonly recoveries: number;
  readonly hedges: number;
};

/** Reads the running totals, of which only a difference has a meaning. */
export async function readActivity(
  endpoints: readonly string[],
  pids: readonly number[],
): Promise<Activity> {
  const threads = pids.map((pid) => threadUseOf(pid, pid));
  const elapsedMs = pids.length * performance.now();
  const pages = await Promise.all(
    endpoints.map(async (endpoint) => (await fetch(`${endpoint}/metrics`)).text()),
  );
  const lines = pages.flatMap((page) => page.split("\n"));
  const total = (series: RegExp): number =>
    sum(lines.filter((line) => series.test(line)).map((line) => Number(line.split(" ").at(-1))));
  return {
    elapsedMs,
    ranMs: sum(threads.map(({ ranMs }) => ranMs)),
    waitedMs: sum(threads.map(({ waitedMs }) => waitedMs)),
    fastCommits: total(/^epoxy_commits_total\{.*path="fast"/),
    slowCommits: total(/^epoxy_commits_total\{.*path="slow"/),
    recoveries: total(/^epoxy_recoveries_total\b/),
    hedges: total(/^epoxy_hedges_total\b/),
  };
}

/** @returns null without both readings, or if a restart has reset the totals */
export function activityBetween(before: Activity | null, after: Activity | null): Activity | null {
  if (before === null || after === null) return null;
  const change = { ...after };
  for (const name of Object.keys(change) as (keyof Activity)[])
    change[name] = Math.round(after[name] - before[name]);
  return Object.values(change).some((value) => value < 0) ? null : change;
}

export function totalOf(runs: readonly Activity[], name: keyof Activity): number {
  return sum(runs.map((run) => run[name]));
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
