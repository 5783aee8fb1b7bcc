/** Results with round figures, for the tests of the report and the chart. */
import { lossTimingOf } from "../../../bench/etcd/loss.ts";
import type { LossRun, Results, Run } from "../../../bench/etcd/results.ts";

export function resultsOf(runs: Run[], changes: Partial<Results> = {}): Results {
  return {
    format: 1,
    command: "npm run bench -- etcd",
    startedAt: "2026-01-02T03:04:05.000Z",
    machine: "2 cores",
    pairs: 3,
    warmUp: { writes: 100_000, single: 20_000 },
    baseline: null,
    versions: { etcd: "etcd 3.6.0", epoxy: "Epoxy at 1234567" },
    roundTrips: [],
    runs,
    incidents: [],
    ...changes,
  };
}

export function runOf(
  candidate: Run["candidate"],
  workload: string,
  round: Run["round"],
  changes: Partial<Run> = {},
): Run {
  const measured = {
    requests: 1_000,
    p50Ms: 1,
    p99Ms: 2,
    seconds: 2,
    failed: 0,
    firstError: "",
    endpoints: [],
  };
  const cpuMs = { store: 1_000, temporal: 10, generator: 100, relay: 0 };
  return {
    part: "machine",
    candidate,
    workload,
    round,
    leader: null,
    cpuMs,
    ...measured,
    ...changes,
  };
}

/** A run in three regions, whose p99 is twice its p50. */
export function regionRunOf(
  leader: Run["leader"],
  workload: string,
  round: number,
  p50sMs: readonly number[],
): Run {
  const endpoints = p50sMs.map((p50Ms) => ({ requests: 10, p50Ms, p99Ms: 2 * p50Ms }));
  return runOf(leader === null ? "epoxy" : "etcd", workload, round, {
    part: "three",
    leader,
    endpoints,
  });
}

/**
 * A kill of Virginia. Ireland has these pauses, and California half of them. Each pause is in the
 * second of three buckets.
 */
export function lossOf(
  candidate: Run["candidate"],
  round: number,
  freshMs: number,
  contendedMs: number,
): LossRun {
  const outageOf = (pauseMs: number) => ({
    pauseMs,
    slowestMs: pauseMs + 10,
    medianMs: pauseMs / 10,
    retries: 0,
    timelineMs: [0, pauseMs, 0],
  });
  const survivors = [
    { member: 0, fresh: outageOf(freshMs / 2), contended: outageOf(contendedMs / 2) },
    { member: 2, fresh: outageOf(freshMs), contended: outageOf(contendedMs) },
  ];
  return {
    candidate,
    round,
    fault: "kill",
    lost: "VA",
    timing: lossTimingOf(0.4, "kill"),
    electionTimeoutMs: 1_400,
    cpuPercent: 30,
    survivors,
  };
}
