/** A simulated datacenter: its storage, its clocks and its processes. */

import type { Replica } from "../proposals/api.ts";
import type { Clock, Logger, Peers, Ports, Workflows } from "../proposals/ports.ts";
import { sleepBy } from "../proposals/timers.ts";
import { BUCKET_MS } from "../protocol/conflict.ts";
import { closedHourOf } from "../protocol/idempotency.ts";
import type { Limits } from "../protocol/limits.ts";
import {
  createMemoryDisk,
  type MemoryDisk,
  type MemoryStore,
  type OperationOutcome,
} from "../store/memory.ts";
import type { RecordCodec } from "../store/record-codec.ts";
import { type Build, thisBuild } from "./builds.ts";
import type { FaultProfile } from "./fault-profile.ts";
import type { Rng } from "./random.ts";
import { short } from "./trace.ts";
import { pause, violate, type World } from "./world.ts";

export type Role = "server" | "worker";

export type Process = {
  readonly name: string;
  readonly datacenter: SimDatacenter;
  readonly role: Role;
  readonly replica: Replica;
  readonly store: MemoryStore;
  readonly clock: Clock;
  alive: boolean;
  /**
   * The process is paused until this virtual time, as by SIGSTOP. Its timers and store operations
   * wait, but its clocks keep running.
   */
  pausedUntilMs: number;
  /**
   * Crashes the process. Writes that have not reached storage are lost, and it neither sends nor
   * receives any more messages.
   */
  kill(why: string): void;
};

export type SimDatacenter = {
  readonly number: number;
  readonly url: string;
  readonly apiUrl: string;
  readonly region: number;
  readonly build: Build;
  disk: MemoryDisk;
  codec: RecordCodec;
  /** Added to the wall clock. */
  wallSkewMs: number;
  /** The rate of its monotonic clocks relative to virtual time. */
  readonly rate: number;
  /**
   * The virtual time span in which its machines are suspended. Nothing runs, and their monotonic
   * clocks stop.
   */
  suspended: { readonly fromMs: number; readonly untilMs: number };
  /** The total duration of earlier suspensions. */
  suspendedMs: number;
  /**
   * Until this virtual time, each operation of its store takes `ms`. With infinity, the store hangs
   * until then.
   */
  slowStore: { readonly ms: number; readonly untilMs: number };
  /** Whether its storage is permanently lost. */
  lost: boolean;
  /** While this is set, its processes are not restarted. */
  isDown: boolean;
  processes: Process[];
  opened: number;
};

/** The wall clock of virtual time 0. */
const WALL_START_MS = 1_750_000_000_000;

export type DatacenterDeps = {
  readonly world: World;
  readonly faultProfile: () => FaultProfile;
  readonly peers: (process: () => Process) => Peers;
  readonly workflows: (datacenter: SimDatacenter) => Workflows;
  /**
   * The constant CPU load that a process reports. It is made up, because computation takes no
   * virtual time.
   */
  readonly busyShare: (datacenter: SimDatacenter) => number;
  readonly cacheEntriesMax?: number | undefined;
};

export function createDatacenter(input: {
  readonly number: number;
  readonly region: number;
  readonly codec: RecordCodec;
  readonly rate?: number;
  readonly build?: Build;
}): SimDatacenter {
  const { number, region, codec, rate = 1, build = thisBuild } = input;
  const url = `http://dc-${number}.peer`;
  return {
    number,
    url,
    apiUrl: `http://dc-${number}.api`,
    region,
    build,
    disk: createMemoryDisk(),
    codec,
    wallSkewMs: 0,
    rate,
    suspended: { fromMs: 0, untilMs: 0 },
    suspendedMs: 0,
    slowStore: { ms: 0, untilMs: 0 },
    lost: false,
    isDown: false,
    processes: [],
    opened: 0,
  };
}

/** The running processes with this role, by default the servers. */
export function running(datacenter: SimDatacenter, role: Role | "any" = "server"): Process[] {
  return datacenter.processes.filter(
    (process) => process.alive && (role === "any" || process.role === role),
  );
}

/** KEYS 13: by the true time, an hour is over for the maximum age before its changes expire. */
function withExpiryCheck(world: World, datacenter: SimDatacenter, store: MemoryStore): MemoryStore {
  return {
    ...store,
    expireChanges(upTo, session) {
      const { disk, codec, number } = datacenter;
      const bytes = disk.changes[upTo - disk.trimmed - 1];
      const change = bytes === undefined ? null : codec.decodeChange(bytes);
      if (change !== null) {
        const endMs = ((closedHourOf(change) ?? Infinity) + 1) * BUCKET_MS;
        const nowMs = WALL_START_MS + world.schedule.nowMs() + world.passedMs;
        if (nowMs - endMs < (world.changesAgeMaxMs ?? 0))
          violate(world, "maximum age", `datacenter ${number} lets change ${upTo} expire early`);
        world.coverage.count("change", "expired");
      }
      store.expireChanges(upTo, session);
    },
  };
}

/** Starts one process on the datacenter's storage. */
export function openProcess(deps: DatacenterDeps, datacenter: SimDatacenter, role: Role): Process {
  const { world } = deps;
  const { formats } = world;
  const { build } = datacenter;
  const limits = withDefaultsOf(build, world.limits);
  const name = `${datacenter.number}${role === "worker" ? "w" : "s"}${++datacenter.opened}`;
  const rng = world.rng.fork(`process ${name}`);
  const die = (why: string) => {
    if (!process.alive) return;
    process.alive = false;
    store.kill();
    world.trace.mix("die", datacenter.number, datacenter.opened);
    world.trace.line([], () => `process ${name} ends: ${why}`);
  };
  const store = build.openMemoryStore({
    limits,
    disk: datacenter.disk,
    codec: datacenter.codec,
    processId: name,
    ...(deps.cacheEntriesMax !== undefined && { cacheEntriesMax: deps.cacheEntriesMax }),
    later: (ms, run) => void world.schedule.after(ms, run),
    latency: () => {
      const nowMs = world.schedule.nowMs();
      const { ms, untilMs } = datacenter.slowStore;
      // The request and the reply each take half of a slow operation.
      const heldMs = Math.max(process.pausedUntilMs - nowMs, Math.min(ms / 2, untilMs - nowMs));
      return heldMs > 0 ? pause(world, heldMs) : storeLatency(deps, rng);
    },
    outcome: (operation) => {
      const outcome = drawStoreOutcome(deps.faultProfile(), rng, operation);
      if (outcome !== "ok") world.coverage.count("store", outcome);
      if (outcome === "crashAfter") world.coverage.lastWrite(datacenter.number);
      return outcome;
    },
    crashed: () => {
      world.coverage.died(datacenter.number);
      die("crash at a write");
    },
  });
  const ports: Ports = {
    limits,
    formats,
    store: world.changesAgeMaxMs === null ? store : withExpiryCheck(world, datacenter, store),
    peers: deps.peers(() => process),
    clock: createClock(deps, datacenter, () => process, rng),
    random: rng,
    workflows: deps.workflows(datacenter),
    log: createLog(world, name),
    meter: {
      count: (name, labels) => {
        if (name === "epoxy_commits_total") world.coverage.count("commit", labels?.["path"] ?? "");
        if (name === "epoxy_hedges_total") world.coverage.count("hedge", labels?.["kind"] ?? "");
        if (name === "epoxy_contention_backoffs_total")
          world.coverage.count("outage", "a server backed off");
        if (name === "epoxy_log_truncations_total") world.coverage.count("outage", "epoch ended");
      },
      observe: () => {},
    },
  };
  const replica = build.createReplica(ports, {
    build: "sim",
    processName: `${role} ${name}`,
    loops: role === "server" ? "all" : "sync",
    verifyIntervalMs: world.verifyIntervalMs,
    changesAgeMaxMs: world.changesAgeMaxMs,
    onFatal: (error) => violate(world, "assert", error.message),
  });
  const process: Process = {
    name,
    datacenter,
    role,
    replica,
    store,
    clock: ports.clock,
    alive: true,
    pausedUntilMs: 0,
    kill: die,
  };
  datacenter.processes = [...datacenter.processes.filter(({ alive }) => alive), process];
  world.trace.mix("open", datacenter.number, datacenter.opened);
  world.trace.line([], () => `process ${name} starts`);
  return process;
}

/** Adds the limits that only an earlier build has. */
function withDefaultsOf(build: Build, limits: Limits): Limits {
  const lacking = Object.entries(build.limits).filter(([name]) => !(name in limits));
  if (lacking.length === 0) return limits;
  return Object.assign(Object.create(limits), Object.fromEntries(lacking));
}

/**
 * A turn of the event loop in a saturated process. Requests arrive and the store changes while its
 * reads wait for the end of it.
 */
const BUSY_TURN_MS = 5;

function createClock(
  { world, busyShare: shareOf }: DatacenterDeps,
  datacenter: SimDatacenter,
  process: () => Process,
  rng: Rng,
): Clock {
  const { schedule } = world;
  const busyShare = shareOf(datacenter);
  // The monotonic clocks of different processes have unrelated origins.
  const startMs = rng.between(0, 1_000_000) - schedule.nowMs();
  const after = (ms: number, run: () => void) => {
    const ring = () => {
      if (!process().alive) return;
      const heldMs = pausedMs(process(), schedule.nowMs());
      if (heldMs > 0) timer = schedule.after(heldMs, ring);
      else run();
    };
    let timer = schedule.after(ms / datacenter.rate, ring);
    return () => schedule.cancel(timer);
  };
  return {
    monotonicMs: () =>
      startMs + datacenter.rate * (awakeMs(datacenter, schedule.nowMs()) + world.passedMs),
    wallMs: () =>
      Math.max(
        0,
        Math.floor(WALL_START_MS + schedule.nowMs() + world.passedMs + datacenter.wallSkewMs),
      ),
    uptimeMs: () => startMs + datacenter.rate * (schedule.nowMs() + world.passedMs),
    after,
    afterTurn: (run) => void after(busyShare * BUSY_TURN_MS, run),
    sleep: sleepBy(after),
    busyShare: () => busyShare,
  };
}

/** For how much longer the process is paused or its machine is suspended. */
export function pausedMs({ datacenter, pausedUntilMs }: Process, nowMs: number): number {
  return Math.max(0, datacenter.suspended.untilMs - nowMs, pausedUntilMs - nowMs);
}

/** The longest time for which sim/faults.ts freezes a server or slows a store. */
export const STALL_MS_MAX = 4_000;

/** The virtual time until which its store is slow or one of its processes is frozen. */
export function stalledUntilMs({ slowStore, processes }: SimDatacenter): number {
  return Math.max(slowStore.untilMs, ...processes.map(({ pausedUntilMs }) => pausedUntilMs));
}

/** The virtual time so far, minus the time for which the datacenter was suspended. */
function awakeMs(
  { suspended: { fromMs, untilMs }, suspendedMs }: SimDatacenter,
  nowMs: number,
): number {
  return nowMs - suspendedMs - Math.max(0, Math.min(nowMs, untilMs) - fromMs);
}

/** Suspends the datacenter's machines for `ms`. */
export function suspend(datacenter: SimDatacenter, nowMs: number, ms: number): void {
  const { fromMs, untilMs } = datacenter.suspended;
  if (untilMs > nowMs) return;
  datacenter.suspendedMs += untilMs - fromMs;
  datacenter.suspended = { fromMs: nowMs, untilMs: nowMs + ms };
}

function storeLatency({ world, faultProfile }: DatacenterDeps, rng: Rng): Promise<void> | null {
  const { storeMs, storeSlow } = faultProfile();
  if (storeMs === 0 && storeSlow === 0) return null;
  // Most store operations take no time. Two events for each of them would be half of all events.
  if (!rng.chance(0.25)) return null;
  const ms = rng.chance(storeSlow) ? rng.next() * 1_000 : rng.next() * storeMs;
  return ms > 0 ? pause(world, ms) : null;
}

const STORE_ERRORS: readonly OperationOutcome[] = [
  "requestLost",
  "replyLost",
  "unreachable",
  "doubtNotDone",
  "doubtDone",
];

function drawStoreOutcome(
  { crash, storeError }: FaultProfile,
  rng: Rng,
  operation: "read" | "commit",
): OperationOutcome {
  if (operation === "commit" && rng.chance(crash)) return rng.pick(["crashBefore", "crashAfter"]);
  return rng.chance(storeError) ? rng.pick(STORE_ERRORS) : "ok";
}

function createLog(world: World, name: string): Logger {
  const say = (level: string) => (fields: object, message: string) => {
    for (const value of Object.values(fields)) {
      // Detect programming errors, whether they are logged as an Error or as text.
      if (/^(Type|Range|Reference)Error\b/.test(String(value)))
        violate(world, "crash", `${name}: ${value.stack ?? value}`);
    }
    // No simulated fault damages a store, so these alarms are false.
    const isAlarm =
      message.includes("has lost records") ||
      (message.includes("run epoxy verify") && !world.hasDefectiveSnapshot);
    if (level === "error" && isAlarm)
      violate(world, "assert", `${name}: ${message} ${short(fields)}`);
    if (level !== "debug")
      world.trace.line([], () => `${name} ${level}: ${message} ${short(fields)}`);
  };
  return { debug: say("debug"), info: say("info"), warn: say("warn"), error: say("error") };
}
