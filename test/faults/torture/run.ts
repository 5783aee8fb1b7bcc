/**
 * One case on a running cluster: healthy load, its faults, healed load, last reads from everywhere,
 * then the verdict.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { createRng } from "../../../sim/random.ts";
import type { Api } from "../../support/api.ts";
import { createRecorder } from "../../support/recorder.ts";
import { eventually, scaled } from "../../support/wait.ts";
import type { Run, Span, TortureCase } from "./case.ts";
import { serversOf, type TortureCluster } from "./cluster.ts";
import { figuresOf } from "./figures.ts";
import { clientTimeoutMs, readAll, startLoad, untilServed } from "./load.ts";
import { wrongInLogs } from "./logs.ts";
import type { Result } from "./result.ts";
import { countersAt, gaugeAt } from "./scrape.ts";
import { checkStartCpu, withServerStarts } from "./starts.ts";
import { lostWrites, sameEverywhere, verify } from "./verdict.ts";

/**
 * The time allowed from the end of the last fault until every datacenter is ready. A slower run is
 * abandoned.
 */
const readyMsMax = scaled(60_000);
export type Phases = {
  readonly healthyMs: number;
  readonly faultsMs: number;
  readonly healedMs: number;
  /**
   * The time allowed from the end of the last fault until every datacenter has served a
   * linearizable read of a hot key.
   */
  readonly healedWithinMs: number;
  /**
   * The longest outage allowed at a datacenter without a fault, while at most a minority has one.
   */
  readonly respondsWithinMs: number;
};
/**
 * An instance that is undecided this long after all faults and the last write is not being
 * recovered.
 */
const decidedWithinMs = 30_000;

type Wanted = {
  readonly suite: string;
  readonly torture: TortureCase;
  readonly seed: string;
  readonly phases: Phases;
  /** In place of the case's own. */
  readonly params?: Readonly<Record<string, number>>;
};

let runs = 0;

/** Never throws for what the cluster does: what went wrong is in the result. */
export async function runCase(
  cluster: TortureCluster,
  { suite, torture, seed, phases, params: wanted = {} }: Wanted,
): Promise<Result> {
  const params: Readonly<Record<string, number>> = { ...torture.params, ...wanted };
  const rng = createRng(seed);
  const prefix = `${torture.name}/${++runs}/`;
  const recorder = createRecorder(torture.timeoutMs ?? clientTimeoutMs);
  const violations: string[] = [];
  const spans: Span[] = [];
  const counts: Record<string, number> = {};
  const diedBefore = cluster.died.length;
  const deathsExpected: string[] = [];
  const killedBefore = { ...cluster.killed };
  const passedBefore = { ...cluster.links.counts };
  // Those that come later have no clients of their own.
  const served = [...cluster.datacenters];
  const committedBefore = new Map(
    await Promise.all(
      serversOf(cluster).map(async ({ name, api }) => [name, await commitsAt(api)] as const),
    ),
  );
  const startedMs = performance.now();
  const load = startLoad({
    cluster,
    recorder,
    prefix,
    rng: rng.fork("load"),
    restMsMax: torture.restMsMax,
  });
  await sleep(phases.healthyMs);
  const faultsFromMs = performance.now();
  const run: Run = {
    cluster,
    rng: rng.fork("faults"),
    recorder,
    load,
    prefix,
    endMs: faultsFromMs + phases.faultsMs,
    param(name) {
      const value = params[name];
      if (value === undefined) throw new RangeError(`${torture.name} has no ${name}`);
      return value;
    },
    async fault(name, at, during) {
      const fromMs = performance.now();
      try {
        await withServerStarts(cluster, during, (pid) => {
          if ("startCpuMsMax" in params) checkStartCpu(run, "server", pid);
        });
      } finally {
        spans.push({ name, at, fromMs, toMs: performance.now() });
      }
    },
    count(name, more = 1) {
      counts[name] = (counts[name] ?? 0) + more;
    },
    most(name, value) {
      counts[name] = Math.max(counts[name] ?? 0, value);
    },
    expectDeath: (how = "SIGKILL") => void deathsExpected.push(how),
    violation: (what) => void violations.push(what),
  };
  await torture
    .inject(run)
    .catch((error: unknown) =>
      violations.push(`the case itself: ${(error as Error).stack ?? error}`),
    );
  // Not after what a case waits for: that is the healing.
  const healFromMs = Math.max(...spans.map(({ toMs }) => toMs), faultsFromMs);
  const alive = cluster.datacenters.filter((each) => torture.lost?.includes(each) !== true);
  // Restarts processes that died unexpectedly. They are counted below.
  if (torture.destroysCluster !== true) cluster.heal();
  const healMs = await cluster
    .untilReady(readyMsMax, alive)
    .then(() => untilServed(cluster, recorder, prefix, alive, readyMsMax))
    .then(() => performance.now() - healFromMs)
    .catch((error: unknown) => {
      violations.push(`not healed: ${(error as Error).message}`);
      return null;
    });
  if (healMs !== null && healMs > phases.healedWithinMs)
    violations.push(
      `healed only ${(healMs / 1000).toFixed(1)} s after the last fault, not within ${phases.healedWithinMs / 1000} s`,
    );
  await sleep(phases.healedMs);
  await load.stop();
  const endMs = performance.now();
  // A server that has backed off under the load refuses the last reads until its backoff ends.
  if (healMs !== null)
    await cluster
      .untilReady(phases.healedWithinMs, alive)
      .catch((error: Error) => violations.push(`after the load: ${error.message}`));
  for (const each of await readAll(cluster, recorder, alive))
    violations.push(`no response to the last read of ${each}`);
  violations.push(...(await sameEverywhere(cluster, alive, prefix)));
  await eventually("everything is decided", decidedWithinMs, async () => {
    const oldest = await Promise.all(
      serversOf(cluster, alive).map(({ api }) => gaugeAt(api, "epoxy_oldest_undecided_seconds")),
    );
    return oldest.every((seconds) => seconds === 0);
  }).catch((error: Error) => violations.push(error.message));
  for (const server of serversOf(cluster, alive)) {
    const before = committedBefore.get(server.name);
    for (const [name, value] of await commitsAt(server.api)) {
      const earlier = before?.get(name) ?? 0;
      // A server that was restarted counts from 0 again.
      run.count(name, value < earlier ? value : value - earlier);
    }
  }
  violations.push(...wrongInLogs(cluster));
  const crashes = cluster.died.slice(diedBefore).filter(({ how }) => {
    const at = deathsExpected.indexOf(how);
    if (at >= 0) deathsExpected.splice(at, 1);
    return at < 0;
  });
  violations.push(
    ...crashes.map(
      ({ name, how, tail }) => `${name} died by itself (${how}): ${tail.slice(-1_500)}`,
    ),
  );
  violations.push(
    ...recorder.undocumented.slice(0, 5).map((response) => `an undocumented response: ${response}`),
  );
  // An almost empty history proves nothing. The final reads do not count, because they are always
  // there.
  if (
    recorder.operations.filter(
      ({ client, status }) => status === "ok" && !`${client}`.startsWith("final"),
    ).length < 20
  )
    violations.push("hardly any request succeeded");
  const checked = verify(recorder.operations);
  violations.push(...checked.violations);
  const lost = lostWrites(recorder.operations);
  if (lost > 0) violations.push(`${lost} acknowledged writes are lost`);
  const figures = figuresOf(
    recorder.operations,
    { startedMs, faultsFromMs, healFromMs, endMs },
    served,
    spans,
  );
  for (const name of served.filter((each) => alive.includes(each)).map((each) => `dc-${each}`)) {
    const { [name]: outageMs = 0 } = figures.longestOutageMs;
    const { [name]: returnMs = 0 } = figures.longestReturnMs;
    if (outageMs > phases.respondsWithinMs)
      violations.push(`${name} served no request for ${outageMs} ms, though it had no fault`);
    if (returnMs > phases.healedWithinMs)
      violations.push(`${name} served no request for ${returnMs} ms after its fault had ended`);
  }
  if (torture.mustLose === true) {
    counts["violations, as it must be"] = violations.splice(0).length;
    if (lost === 0)
      violations.push("no acknowledged write was seen to be lost, though the case loses some");
  }
  for (const [name, value] of Object.entries(cluster.links.counts)) {
    const more = value - passedBefore[name as keyof typeof passedBefore];
    if (more > 0 && name !== "passed") counts[`messages ${name}`] = more;
  }
  return {
    suite,
    case: torture.name,
    what: torture.what,
    datacenters: cluster.datacenters.length,
    seed,
    params,
    spans: spans.map((span) => ({
      ...span,
      fromMs: span.fromMs - startedMs,
      toMs: span.toMs - startedMs,
    })),
    counts,
    healMs,
    violations,
    lost,
    isSelfCheck: torture.mustLose === true,
    killed: {
      server:
        cluster.killed.server - killedBefore.server + (counts["servers ended at a step"] ?? 0),
      redis: cluster.killed.redis - killedBefore.redis,
      worker: cluster.killed.worker - killedBefore.worker,
    },
    crashes: crashes.length,
    checkMs: checked.ms,
    verdict: checked.verdict,
    ...figures,
    operations: recorder.operations,
  };
}

/**
 * A server's commits by path, and the recoveries and hedges that it began. Empty if it does not
 * respond.
 */
function commitsAt(api: Api): Promise<Map<string, number>> {
  return countersAt(api, "epoxy_(?:commits|recoveries|hedges)_total").catch(() => new Map());
}
