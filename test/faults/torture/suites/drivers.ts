/**
 * Kills the driver of a voter change at every step. No request may fail because of it, and the
 * change must complete by itself.
 */
import { rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../support/wait.ts";
import type { Run, TortureCase } from "../case.ts";
import { driverSteps } from "../failpoints/steps.ts";
import { added, another, type JoiningMember, requestVote, untilVotes } from "../members.ts";
import { longestPauseMs, serving } from "../serving.ts";
import { checkStartCpu, expectNewWorker } from "../starts.ts";

/** The coordinator's datacenter: its worker changes the voters. */
const driver = 1;
/** As a supervisor starts it again. */
const restartAfterMs = 1_000;
const stepsMin = 2;

export const cases: readonly TortureCase[] = [
  {
    name: "driver-killed",
    what: "the worker that changes the voters is killed at each step of it, and is back after a second",
    seconds: 600,
    // From when the new worker polls Temporal until the coordinator has nothing left to do. Before
    // that, the worker only loads its code, for which its CPU time is bounded.
    params: { endsWithinMs: 15_000, startCpuMsMax: 8_000 },
    timeoutMs: 10_000,
    destroysCluster: true,
    inject: driverKilled,
  },
];

/**
 * A datacenter's vote is taken and given again and again, each time with the driver ending at
 * another step.
 */
async function driverKilled(run: Run): Promise<void> {
  const { number, joining } = await another(run);
  await run.fault("datacenter added", [number], () => added(run, joining));
  await serving(run, async () => {
    let voter = true;
    for (const [i, step] of run.rng.shuffle(driverSteps).entries()) {
      if (i >= stepsMin && performance.now() > run.endMs) break;
      voter = !voter;
      await endDriverAt(run, step, joining, voter);
    }
    await requestVote(run, joining, true);
    await untilVotes(run, joining, true);
  });
}

async function endDriverAt(
  run: Run,
  step: string,
  joining: JoiningMember,
  voter: boolean,
): Promise<void> {
  const { cluster } = run;
  const file = cluster.failpointFile(driver, "worker");
  const before = cluster.pid(driver, "worker");
  const hasEnded = () => cluster.pid(driver, "worker") !== before;
  await run.fault(`driver ends: ${step}`, [driver], async () => {
    writeFileSync(file, step);
    // The worker polls the file every 20 ms.
    await sleep(100);
    const startNs = process.hrtime.bigint();
    await requestVote(run, joining, voter);
    let isDone = false;
    const done = untilVotes(run, joining, voter).then(() => {
      isDone = true;
    });
    done.catch(() => undefined);
    try {
      await eventually(`the driver ends at: ${step}`, 30_000, () => hasEnded() || isDone);
    } finally {
      rmSync(file, { force: true });
    }
    // It may have crashed between the check of the file and its removal.
    await sleep(100);
    if (!hasEnded()) return run.violation(`${step}: the driver did not reach this step`);
    run.expectDeath();
    const endedMs = performance.now();
    await sleep(restartAfterMs);
    const untilNewWorker = expectNewWorker(cluster, driver);
    cluster.start(driver, "worker");
    await untilNewWorker();
    const backMs = performance.now();
    checkStartCpu(run, "worker", cluster.pid(driver, "worker"));
    await done;
    const tookMs = Math.round(performance.now() - backMs);
    run.most(`${step}: the worker was back after, ms`, Math.round(backMs - endedMs));
    run.most(`${step}: done after it was back, ms`, tookMs);
    const during = run.recorder.operations.filter(({ endNs }) => (endNs ?? 0n) >= startNs);
    run.most(
      `${step}: longest time without a write, ms`,
      Math.round(longestPauseMs(during, startNs)),
    );
    if (tookMs > run.param("endsWithinMs"))
      run.violation(`${step}: the change was done only ${tookMs} ms after its driver was back`);
  });
}
