/**
 * One store under test: its cluster, its relay and its load generators. The cluster is paused
 * except during its turns.
 */
import { EventEmitter, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { cpuSecondsOf, rssMiBOf } from "../../cli/bench/process-usage.ts";
import type { Region } from "../../cli/dev/wan.ts";
import { CommandError } from "../../cli/exit.ts";
import type { Scope } from "../paired/run.ts";
import { activityBetween } from "./activity.ts";
import type { Cluster } from "./cluster.ts";
import { type LineProcess, startLineProcess } from "./line-process.ts";
import type { Length, Load, LoadEvent, Measured } from "./load.ts";
import {
  type Fault,
  type Loss,
  type LossLoad,
  type LossTiming,
  peersOf,
  type Survivor,
  slowDisk,
} from "./loss.ts";
import { type Relay, startRelay } from "./relay.ts";
import type { CandidateId, CpuMs, Run } from "./results.ts";
import { delaySyncs } from "./slow-disk.ts";
import type { Workload } from "./workloads.ts";

export type Candidate = {
  readonly id: CandidateId;
  readonly cluster: Cluster;
  /**
   * Resumes the cluster for `act`, without delays.
   * @param leader the member that leads, if the store has a leader
   */
  takeTurn(leader: number, act: () => Promise<void>): Promise<void>;
  untilIdle(): Promise<void>;
  run(
    workload: Workload,
    length: Length,
  ): Promise<Measured & Pick<Run, "cpuMs" | "activity" | "peerBytes">>;
  /**
   * From now on the members reach each other through the relay. On one machine they do not, since
   * it would add to the latency.
   */
  useRelay(): Promise<void>;
  /** Turns the delays on until the turn ends. */
  delay(regions: readonly Region[]): Promise<void>;
  /**
   * Injects a fault at a member under load. Resolves when it is repaired, and `leader` leads again
   * if the store has a leader.
   */
  lose(member: number, leader: number, fault: Fault, timing: LossTiming): Promise<Loss>;
  /**
   * The CPU time of all members while this sends no request, in percent of a core. null if a
   * process ended.
   */
  idleCpuPercent(seconds: number): Promise<number | null>;
  /** The resident memory of each server. */
  serverMiB(): number[];
};
export type CandidatePlan = {
  readonly id: CandidateId;
  readonly cluster: Cluster;
  readonly goTool: string;
  /**
   * The folder from which the Node service resolves its client library. null if no workload needs
   * it.
   */
  readonly library: string | null;
  readonly idleTimeoutMs: number;
  readonly onIncident: (text: string) => void;
};

/** A cluster counts as idle when it has used less than this share of a core for this long. */
const idle = { share: 0.3, ms: 500 };
const service = fileURLToPath(new URL("service.ts", import.meta.url));

export async function createCandidate(scope: Scope, plan: CandidatePlan): Promise<Candidate> {
  const { id, cluster, goTool, library, idleTimeoutMs } = plan;
  const relay = await startRelay(scope, goTool, cluster.peers);
  const startGenerator = startLineProcess<Load, Measured, LoadEvent>;
  const node = [process.execPath, "--import", import.meta.resolve("tsx"), service] as const;
  const generators = {
    go: startGenerator(scope, "the load generator", [goTool, "load"]),
    loss: startLineProcess<LossLoad, Survivor[], "begin" | "loss">(scope, "the load generator", [
      goTool,
      "loss",
    ]),
    node: library === null ? null : startGenerator(scope, "the Node service", [...node, library]),
  };
  let isRelayed = false;
  const pause = () => {
    // After Ctrl-C the cluster is shutting down, which a paused process cannot do.
    if (!scope.signal.aborted) cluster.signal("SIGSTOP");
  };
  /**
   * A partial fault ends after `afterMs`, because a store may never work around it. The others last
   * until writes succeed again.
   */
  async function inject(member: number, fault: Fault, { afterMs }: LossTiming): Promise<void> {
    if (fault === "kill") return cluster.kill(member);
    if (fault === "partition") return relay.partition(member);
    if (fault === "cut link") {
      await relay.cutLink(member, peersOf(member).next);
      return sleep(afterMs).then(relay.heal);
    }
    const pid = cluster.diskPid(member);
    if (pid === null)
      throw new CommandError(
        `member ${member + 1} of ${id} is down, so its disk cannot be slowed: repeat the run`,
      );
    const endDelay = await delaySyncs(scope, pid, slowDisk.syncMs);
    return sleep(afterMs).then(endDelay);
  }
  pause();
  return {
    id,
    cluster,
    async takeTurn(leader, act) {
      cluster.signal("SIGCONT");
      await Promise.all([
        cluster.untilReady(leader),
        sleep(Math.min(cluster.resumeMs, idleTimeoutMs)),
      ]);
      await untilIdle(cluster, idleTimeoutMs);
      await act();
      await relay.setDelays(null);
      const leaderNow = (await cluster.leader()) ?? leader;
      if (leaderNow !== leader)
        plan.onIncident(
          `the leader changed from member ${leader + 1} to member ${leaderNow + 1} during a turn`,
        );
      pause();
    },
    untilIdle: () => untilIdle(cluster, idleTimeoutMs),
    async run(workload, length) {
      const generator = generators[workload.generator];
      if (generator === null) throw new RangeError("the Node service was not started");
      const bytesBefore = await relay.bytes();
      const measured = await measure({ cluster, relay, generator }, workload, length);
      if (!isRelayed) return measured;
      // A member outside the quorum may still be receiving much of a short run.
      if ("count" in length) await untilIdle(cluster, idleTimeoutMs);
      return { ...measured, peerBytes: (await relay.bytes()) - bytesBefore };
    },
    async useRelay() {
      if (isRelayed) return;
      await cluster.setPeerUrls(relay.urls);
      await cluster.untilReady(0);
      isRelayed = true;
    },
    delay: relay.setDelays,
    async lose(member, leader, fault, timing) {
      const { store, endpoints } = cluster;
      const events = new EventEmitter();
      const lost = once(events, "loss");
      // The last reading comes before the fault, after which a killed process has no CPU time to
      // read.
      const busy = once(events, "begin").then(() => cpuPercentUntil(cluster, lost));
      const [survivors, cpuPercent] = await Promise.all([
        generators.loss.call({ store, endpoints, lost: member, ...timing }, (event) =>
          events.emit(event),
        ),
        busy,
        busy.then(() => inject(member, fault, timing)),
      ]);
      scope.signal.throwIfAborted();
      await (fault === "kill" ? cluster.restart(member) : relay.heal());
      await cluster.untilReady(leader);
      await untilIdle(cluster, idleTimeoutMs);
      return { survivors, cpuPercent };
    },
    idleCpuPercent: (seconds) => cpuPercentUntil(cluster, sleep(1_000 * seconds)),
    serverMiB: () => cluster.serverPids().map(rssMiBOf),
  };
}

type Processes = {
  readonly cluster: Cluster;
  readonly relay: Relay;
  readonly generator: LineProcess<Load, Measured, LoadEvent>;
};

/** Runs a workload, and measures the CPU time of each group of processes meanwhile. */
async function measure(
  { cluster, relay, generator }: Processes,
  {
    operation,
    keysPerRequest,
    randomKeys,
    conflictShare,
    readMode,
    readKeys,
    intervalMs,
    writersEach,
    holdMs,
    ordered,
    clients,
  }: Workload,
  length: Length,
): ReturnType<Candidate["run"]> {
  const { store, endpoints } = cluster;
  const load = {
    store,
    endpoints,
    clients: clients(endpoints.length),
    operation,
    keysPerRequest,
    randomKeys,
    conflictShare,
    ...length,
  };
  const pids = { ...cluster.pids(), generator: [generator.pid], relay: [relay.pid] };
  const readings: CpuMs[] = [];
  const activityBefore = await cluster.activity();
  const measured = await generator.call(
    { ...load, readMode, readKeys, intervalMs, writersEach, holdMs, ordered },
    () => readings.push(cpuBy((group) => 1_000 * (cpuSecondsOf(pids[group], []) ?? Number.NaN))),
  );
  const [before, after] = readings;
  const cpuMs = cpuBy((group) =>
    Math.round((after?.[group] ?? Number.NaN) - (before?.[group] ?? Number.NaN)),
  );
  const activity = activityBetween(activityBefore, await cluster.activity());
  return {
    ...measured,
    activity,
    cpuMs: Object.values(cpuMs).some(Number.isNaN) ? null : cpuMs,
  };
}

function cpuBy(ms: (group: keyof CpuMs) => number): CpuMs {
  return {
    store: ms("store"),
    temporal: ms("temporal"),
    generator: ms("generator"),
    relay: ms("relay"),
  };
}

async function cpuPercentUntil(cluster: Cluster, end: Promise<unknown>): Promise<number | null> {
  const { store } = cluster.pids();
  const before = cpuSecondsOf(store, []);
  const beganMs = performance.now();
  await end;
  const after = cpuSecondsOf(store, []);
  return before === null || after === null
    ? null
    : (100 * 1_000 * (after - before)) / (performance.now() - beganMs);
}

/**
 * After a pause a cluster reconnects, and does the pruning that fell due. That must not count for
 * the next run.
 */
async function untilIdle(cluster: Cluster, timeoutMs: number): Promise<void> {
  const usedMs = () =>
    1_000 * (cpuSecondsOf(Object.values(cluster.pids()).flat(), []) ?? Number.NaN);
  for (const deadlineMs = performance.now() + timeoutMs; performance.now() < deadlineMs; ) {
    const beforeMs = usedMs();
    await sleep(idle.ms);
    if (usedMs() - beforeMs < idle.share * idle.ms) return;
  }
}
