/**
 * Temporal stopped at every step of a change: traffic does not notice, the change ends by itself,
 * and no step is taken twice in effect. Nor does an operator's action in Temporal change a member.
 */
import { rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../../support/wait.ts";
import type { Run, TortureCase } from "../case.ts";
import { driverSteps, memberSteps } from "../failpoints/steps.ts";
import {
  added,
  another,
  clusterAt,
  requestMember,
  requestRemoval,
  requestVote,
  untilGone,
  untilVotes,
} from "../members.ts";
import { operated } from "../operated.ts";
import { longestPauseMs, serving } from "../serving.ts";
import { expectNewWorker, replacedAfterSeconds } from "../starts.ts";

/** The coordinator's datacenter. */
const coordinator = 1;
/** As long as it takes a driver that lives; one that died would cost more. */
const noticedMs = 4_000;
const sizes = { stopSeconds: 120, first: 0, steps: 100 };
/**
 * The check is only that traffic continues, for minutes at each step. The load is light, so that
 * several parts can run in parallel.
 */
const restMsMax = 200;

export const cases: readonly TortureCase[] = [
  {
    name: "temporal-stopped-joining",
    what: "datacenters join and leave, each with Temporal killed at another step, and back only after stopSeconds",
    seconds: 1,
    params: sizes,
    timeoutMs: 10_000,
    restMsMax,
    destroysCluster: true,
    lost: [4, 5, 6, 7, 8, 9],
    inject: (run) => serving(run, () => joining(run)),
  },
  {
    name: "temporal-stopped-changing",
    what: "the voters are changed again and again, each time with Temporal killed at another step, and back only after stopSeconds",
    seconds: 1,
    params: sizes,
    timeoutMs: 10_000,
    restMsMax,
    destroysCluster: true,
    inject: (run) => serving(run, () => changing(run)),
  },
  {
    name: "temporal-operator",
    what: "learners join, change and leave, while an operator restores Temporal's database, and resets, cancels, terminates and copies the workflows",
    seconds: 1,
    timeoutMs: 10_000,
    restMsMax,
    destroysCluster: true,
    lost: [4],
    inject: (run) => serving(run, () => operated(run)),
  },
];

/** The steps of this run: `steps` of them from `first` on. */
function chosen<T>(run: Run, all: readonly T[]): readonly T[] {
  return all.slice(run.param("first"), run.param("first") + run.param("steps"));
}

async function joining(run: Run): Promise<void> {
  for (const { at, by, when } of chosen(run, memberSteps)) {
    const { number, joining } = await another(run);
    const armed = by === "coordinator" ? coordinator : number;
    const join = () => requestMember(run, joining);
    if (when === "joining")
      await stopTemporalAt(run, at, armed, {
        wish: join,
        done: () => untilVotes(run, joining, true),
      });
    else await added(run, joining);
    const leave = () => requestRemoval(run, joining);
    const gone = () => untilGone(run, joining);
    if (when === "leaving") await stopTemporalAt(run, at, armed, { wish: leave, done: gone });
    else await leave().then(gone);
    await run.cluster.kill(number);
  }
}

async function changing(run: Run): Promise<void> {
  const { joining } = await another(run);
  await added(run, joining);
  let voter = true;
  for (const step of chosen(run, driverSteps)) {
    voter = !voter;
    await stopTemporalAt(run, step, coordinator, {
      wish: () => requestVote(run, joining, voter),
      done: () => untilVotes(run, joining, voter),
    });
  }
  await requestVote(run, joining, true);
  await untilVotes(run, joining, true);
}

type Change = { readonly wish: () => Promise<void>; readonly done: () => Promise<void> };

/** One change, during which the worker of `armed` kills Temporal when it reaches `step`. */
async function stopTemporalAt(
  run: Run,
  step: string,
  armed: number,
  { wish, done }: Change,
): Promise<void> {
  const { cluster } = run;
  const file = cluster.failpointFile(armed, "worker");
  const before = await clusterAt(run, coordinator);
  await run.fault(`Temporal stopped: ${step}`, [], async () => {
    const startNs = process.hrtime.bigint();
    writeFileSync(file, `${step}\n${cluster.temporal.pid()}`);
    // The worker polls the file every 20 ms.
    await sleep(100);
    await wish();
    let isDone = false;
    const finished = done().then(() => {
      isDone = true;
    });
    finished.catch(() => undefined);
    try {
      await eventually(
        `Temporal is stopped at: ${step}`,
        40_000,
        () => cluster.temporal.pid() === null || isDone,
      );
    } finally {
      rmSync(file, { force: true });
    }
    if (cluster.temporal.pid() !== null)
      return run.violation(`${step}: the worker did not reach this step`);
    run.expectDeath();
    await sleep(run.param("stopSeconds") * 1000);
    const untilNewWorker = expectNewWorker(cluster, coordinator);
    cluster.temporal.start();
    const startedMs = performance.now();
    await done();
    run.most(
      `${step}: done after Temporal was back, ms`,
      Math.round(performance.now() - startedMs),
    );
    // The old worker may have finished the change. No worker polls while it is being replaced, so
    // a request for the next change could end with outcomeUnknown.
    if (run.param("stopSeconds") >= replacedAfterSeconds) {
      await untilNewWorker();
      run.most(`${step}: done with a new worker, ms`, Math.round(performance.now() - startedMs));
    }
    const during = run.recorder.operations.filter(({ endNs }) => (endNs ?? 0n) >= startNs);
    const pauseMs = Math.round(longestPauseMs(during, startNs));
    run.most(`${step}: longest time without a write, ms`, pauseMs);
    if (pauseMs > noticedMs) run.violation(`${step}: no write succeeded for ${pauseMs} ms`);
  });
  const after = await clusterAt(run, coordinator);
  if (after?.epoch !== (before?.epoch ?? 0) + 1)
    run.violation(
      `${step}: epoch ${before?.epoch} became ${after?.epoch}, so a change of voters was made twice`,
    );
}
