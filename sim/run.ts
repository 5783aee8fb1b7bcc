/** Runs one seed, from an empty world to a verdict. The run is fully deterministic. */

import { BUCKET_MS } from "../protocol/conflict.ts";
import { thresholds } from "../protocol/quorum.ts";
import type { Key } from "../protocol/types.ts";
import { type Backup, startBackups, verifyRestore } from "./backups.ts";
import { type BoundedRead, startBoundedReads } from "./bounded-reads.ts";
import { type Build, thisBuild } from "./builds.ts";
import { type Clients, startClients, type Workload } from "./clients.ts";
import { type Cluster, createCluster } from "./cluster.ts";
import { running, type SimDatacenter, stalledUntilMs } from "./datacenter.ts";
import { startDays } from "./days.ts";
import type { Driver } from "./driver.ts";
import { CALM, drawFaultProfile, drawForming } from "./fault-profile.ts";
import { type Faults, startFaults } from "./faults.ts";
import type { ClientRequest, Operation } from "./history.ts";
import { startHolders, TTL_MS_MAX } from "./holders.ts";
import { verifyBoundedReads } from "./invariants/age-rules.ts";
import { type OpenSince, overdue, whyNotConverged } from "./invariants/convergence.ts";
import { leaseLeft } from "./invariants/lease-rules.ts";
import type { Mirror } from "./invariants/ledger.ts";
import { createObserver, type Observer } from "./invariants/observer.ts";
import { checkConsecutive } from "./invariants/order-rules.ts";
import { verifyProgress } from "./invariants/progress-rules.ts";
import { checkDeleted } from "./invariants/purge-rules.ts";
import { verifyVersions } from "./invariants/version-rules.ts";
import {
  addLearners,
  countLearners,
  drawLearners,
  type LearnerPlan,
  startLearners,
} from "./learners.ts";
import { verifyHistory } from "./linearizable.ts";
import { drawLoad, type Load, startOpenLoop } from "./open-loop.ts";
import { drawOutage, type Outage, runOutage } from "./outages.ts";
import type { Rng } from "./random.ts";
import { SLOWEST_RATE } from "./rates.ts";
import type { Trace } from "./trace.ts";
import { tune } from "./tuning.ts";
import { planUpgrade, type Upgrade } from "./upgrade.ts";
import { createWorld, pause, runUntil, type Violation, violate, type World } from "./world.ts";

export type RunOptions = {
  readonly seed: number;
  /** Drawn from the seed unless given. */
  readonly replicas?: number | undefined;
  readonly servers?: number | undefined;
  readonly operations?: number | undefined;
  readonly narrow?: boolean | undefined;
  readonly leases?: boolean | undefined;
  readonly purgesTombstones?: boolean | undefined;
  readonly bounded?: boolean | undefined;
  readonly load?: boolean | undefined;
  readonly outage?: boolean | undefined;
  readonly learners?: boolean | undefined;
  /**
   * An earlier build. With an even seed, the first voters run it. With an odd seed, the learners
   * and all who join later do.
   */
  readonly baseline?: { readonly commit: string; readonly build: Build } | undefined;
  /** The trace is kept as text. */
  readonly keepsLines?: boolean;
};

export type RunResult = {
  readonly seed: number;
  readonly replicas: number;
  readonly plan: Plan;
  /** The hash of the whole trace. */
  readonly hash: string;
  readonly violation: Violation | null;
  readonly trace: Trace;
  readonly virtualMs: number;
  readonly events: number;
  readonly history: readonly Operation[];
  /** Event counts: see coverage.ts. */
  readonly coverage: ReadonlyMap<string, number>;
  /** Why the linearizability check was undecided, or null. */
  readonly undecided: string | null;
};

/** The parameters that a seed draws for its run. */
export type Plan = {
  readonly servers: number;
  readonly worker: boolean;
  readonly encodes: boolean;
  readonly speedup: number;
  /** The possible link bandwidths in bytes per millisecond; null is unlimited. */
  readonly bandwidths: readonly (number | null)[];
  readonly workload: Workload;
  readonly faults: Faults;
  /** The number of lease holders. */
  readonly holders: number;
  /** Whether there are also reads with a bounded age. */
  readonly hasBoundedReads: boolean;
  /** The open-loop workload, if there is one. */
  readonly load: Load | null;
  readonly outage: Outage | null;
  /** The learners that join before the faults begin. Others join with the membership changes. */
  readonly learners: readonly LearnerPlan[];
};

/** Longest time under faults. */
const FAULTY_MS = 20_000;
/** Under an open-loop load, each virtual second costs more. */
const FAULTY_UNDER_LOAD_MS = 6_000;
/**
 * The minimum workload duration if tombstones are purged, which is enough for several purge days.
 */
const PURGE_WORK_MS = 8_000;
/** The same in a run with a long outage, so that clients still work during the resync. */
const OUTAGE_WORK_MS = 12_000;
/** I19: once faults have stopped, no instance is open for longer. */
const SETTLE_MS = 30_000;
/**
 * The timeout for a membership change. A learner makes three attempts of 10 s at each lost source.
 */
const MEMBERS_SETTLE_MS = 120_000;
/**
 * Concurrent readers per datacenter in the final check. Sequential reads would take longer than the
 * rest of the run.
 */
const READERS = 6;

export async function runSeed(options: RunOptions): Promise<RunResult> {
  const { seed, baseline } = options;
  const keepsLines = options.keepsLines ?? false;
  const world = createWorld(`${seed}`, { keepsLines, verifyIntervalMs: 3_000 });
  const { schedule, rng, trace } = world;
  const replicas = options.replicas ?? rng.pick([3, 3, 4, 5, 5, 7]);
  const plan = drawPlan(rng, { ...options, replicas });
  // Less than a day passes in a run, so the age is below the setting's minimum.
  if (plan.faults.hours > 0)
    world.changesAgeMaxMs = rng.fork("age").pick([null, BUCKET_MS, 3 * BUCKET_MS]);
  const history: Operation[] = [];
  const boundedReads: BoundedRead[] = [];
  const observer = createObserver(world);
  if (baseline !== undefined)
    world.coverage.count("build", `the baseline as the ${isOdd(seed) ? "learners" : "voters"}`);
  const cluster = createCluster(world, {
    replicas,
    ...plan,
    isBatched: plan.load?.isBatched,
    buildOf: (number) =>
      baseline !== undefined && number > replicas === isOdd(seed) ? baseline.build : thisBuild,
    watch: observer,
  });

  const onRejection = (error: unknown) =>
    violate(
      world,
      "crash",
      `a promise nobody waits for failed: ${error instanceof Error ? error.stack : error}`,
    );
  process.on("unhandledRejection", onRejection);
  const untune = tune(world, {
    rng: rng.fork("tuning"),
    keepsStacks: keepsLines,
    isLowBandwidth: plan.workload.valueBytes > 0,
    hoursPass: plan.faults.hours > 0,
    daysPass: plan.workload.purgesTombstones,
    hasLoad: plan.load !== null,
    servers: plan.servers,
  });
  const upgrade = planUpgrade(world, plan.workload.purgesTombstones);
  try {
    const backup = await runUntil(
      world,
      scenario({ world, cluster, observer, plan, history, boundedReads, upgrade }),
    );
    if (backup !== null && world.violation === null) await verifyRestore(world, backup);
  } catch (error) {
    onRejection(error);
  } finally {
    process.off("unhandledRejection", onRejection);
    untune();
  }
  if (world.violation === null) verifyVersions(world, history);
  if (world.violation === null) checkConsecutive(observer.ledger, history);
  const verdict =
    world.violation === null
      ? verifyHistory(history, observer.ledger, !plan.workload.purgesTombstones)
      : null;
  if (verdict?.kind === "violation") violate(world, "I14", verdict.reason);
  let undecided = verdict?.kind === "unknown" ? verdict.reason : null;
  if (verdict?.kind === "ok")
    undecided = verifyBoundedReads(
      observer.ledger,
      history,
      boundedReads,
      !plan.workload.purgesTombstones,
    );
  const { violation } = world;
  return {
    seed,
    replicas,
    plan,
    hash: trace.hash(),
    violation,
    trace,
    virtualMs: schedule.nowMs(),
    events: schedule.count(),
    history,
    coverage: world.coverage.counts(),
    undecided,
  };
}

function isOdd(seed: number): boolean {
  return seed % 2 === 1;
}

function drawPlan(all: Rng, { operations = 200, narrow, ...given }: RunOptions): Plan {
  const rng = all.fork("plan");
  const isMixed = given.baseline !== undefined;
  const bandwidthRng = all.fork("plan of lines");
  const drawn = bandwidthRng.chance(0.25);
  const loadRng = all.fork("plan of load");
  // With more replicas, a run under load takes minutes.
  const drawnLoad = loadRng.chance(0.1) && (given.replicas ?? 0) <= 5 && !isMixed;
  // The bound on progress holds below the cluster's capacity, and a link of low bandwidth has next
  // to none.
  const isLowBandwidth = narrow ?? (drawn && given.load !== true);
  const hasLoad = given.load ?? (drawnLoad && !isLowBandwidth);
  const quiet = rng.chance(0.1);
  const clients = rng.between(4, 24);
  const learnerRng = all.fork("plan of learners");
  const drawnLearners = learnerRng.chance(0.25) && !hasLoad;
  const hasLearners = given.learners ?? (drawnLearners || isMixed);
  // Purges and outages are likelier beside learners, which are to miss them.
  const dayRng = all.fork("plan of days");
  const drawnPurges = dayRng.chance(hasLearners ? 0.6 : 0.25);
  const purges = given.purgesTombstones ?? drawnPurges;
  const outageRng = all.fork("plan of outage");
  const drawnOutage = outageRng.chance(hasLearners ? 0.5 : 0.18) && !hasLoad;
  const outage = (given.outage ?? drawnOutage) ? drawOutage(outageRng) : null;
  const workMs = Math.max(
    rng.pick([1_000, 3_000, 6_000, 12_000]),
    purges ? PURGE_WORK_MS : 0,
    outage === null ? 0 : OUTAGE_WORK_MS,
  );
  const reconfigurations = rng.chance(0.5) ? rng.between(1, 4) : 0;
  const losses = rng.chance(0.25) ? rng.between(1, 2) : 0;
  const holderRng = all.fork("plan of holders");
  const drawnServers = rng.chance(0.25) ? 2 : 1;
  const housekeeping = [
    ...(purges ? ["purge" as const] : []),
    ...(outage === null ? [] : ["truncation" as const]),
  ];
  const learnerRun = {
    replicas: given.replicas ?? 0,
    countMin: isMixed ? 2 : 1,
    // A firewall needs all learners upgraded.
    allowsFirewall: !(isMixed && isOdd(given.seed)),
    workMs,
    housekeeping,
  };
  const learners = hasLearners ? drawLearners(learnerRng, learnerRun) : [];
  // Frequent faults and skipped hours leave little time for a learner to miss a purge.
  const isMild = learners.some(({ misses }) => misses.length > 0) && learnerRng.chance(0.7);
  return {
    learners,
    holders: holderRng.chance(0.8) || given.leases === true ? holderRng.between(2, 6) : 0,
    hasBoundedReads: given.bounded ?? all.fork("plan of bounded reads").chance(0.4),
    load: hasLoad ? drawLoad(loadRng) : null,
    outage,
    servers: given.servers ?? drawnServers,
    worker: rng.chance(0.2),
    encodes: rng.chance(0.1) || isMixed,
    // Dependency chains need links that are long beside the gaps between requests.
    speedup: rng.pick(hasLoad ? [1] : [1, 1, 4, 20]),
    bandwidths: isLowBandwidth ? [null, bandwidthRng.pick([60, 150, 400])] : [null],
    workload: {
      operations,
      clients,
      keys: rng.pick([2, 5, 10, 30]),
      restMs: (workMs * clients) / operations,
      idempotent: rng.pick([0, 0.3, 0.6]),
      timeoutMs: rng.pick([1_000, 3_000]),
      valueBytes: isLowBandwidth ? bandwidthRng.pick([1_000, 4_000]) : 0,
      purgesTombstones: purges,
    },
    faults: {
      everyMs: quiet ? 0 : Math.max(rng.pick([300, 1_000, 3_000]), isMild ? 3_000 : 0),
      reconfigurations,
      losses,
      membersEveryMs: workMs / (reconfigurations + losses + 1),
      hours: isMild
        ? 0
        : Math.max(
            rng.chance(0.3) ? rng.between(4, 23) : 0,
            purges && dayRng.chance(0.5) ? dayRng.between(4, 23) : 0,
          ),
    },
  };
}

type Scenario = {
  readonly world: World;
  readonly cluster: Cluster;
  readonly observer: Observer;
  readonly plan: Plan;
  readonly history: Operation[];
  readonly boundedReads: BoundedRead[];
  readonly upgrade: Upgrade;
};

/** @returns the last backup that was taken */
async function scenario({
  world,
  cluster,
  observer,
  plan,
  history,
  boundedReads,
  upgrade,
}: Scenario): Promise<Backup | null> {
  cluster.faultProfile = drawForming(world.rng.fork("forming"));
  if (!(await cluster.form())) {
    violate(world, "I19", "the cluster did not form");
    return null;
  }
  // Only the end of an epoch finds the faults of `drawForming`, and none need follow a learner.
  cluster.faultProfile = CALM;
  const { ledger } = observer;
  const learners = await addLearners({ world, cluster, ledger }, plan.learners);
  upgrade.begin(cluster);
  const faulty = plan.faults.everyMs > 0;
  if (faulty) cluster.faultProfile = drawFaultProfile(world.rng.fork("weather"));
  const injector = startFaults({ world, cluster, ledger, faults: plan.faults });
  const clients = startClients({
    world,
    datacenters: () => cluster.datacenters,
    workload: plan.workload,
    history,
  });
  const stopLearners = startLearners(
    { world, cluster, ledger, clients, workload: plan.workload },
    learners,
  );
  const killHolders = startHolders({
    world,
    datacenters: () => cluster.datacenters,
    trust: ledger.trust,
    count: plan.holders,
  });
  const days = plan.workload.purgesTombstones
    ? startDays({ world, datacenters: () => cluster.datacenters, ledger, clients })
    : null;
  const stopReaders = plan.hasBoundedReads
    ? startBoundedReads({
        world,
        datacenters: () => cluster.datacenters,
        workload: plan.workload,
        reads: boundedReads,
      })
    : null;
  const load =
    plan.load === null
      ? null
      : startOpenLoop({ world, cluster, load: plan.load, workload: plan.workload, history });
  const lastBackup = startBackups(world, ledger);
  const endMs = world.schedule.nowMs() + (load === null ? FAULTY_MS : FAULTY_UNDER_LOAD_MS);
  let isOutageOver = plan.outage === null;
  const absentees = learners.length > 0 ? learners.map(({ datacenter }) => datacenter) : undefined;
  if (plan.outage !== null)
    void runOutage({ world, cluster, ledger }, plan.outage, absentees).then(() => {
      isOutageOver = true;
    });
  while (
    world.violation === null &&
    (!isOutageOver || (!clients.isDone() && world.schedule.nowMs() < endMs))
  ) {
    await pause(world, 250);
    // Restart processes that crashed at a write.
    if (faulty)
      for (const datacenter of cluster.datacenters)
        if (world.rng.chance(0.2)) cluster.boot(datacenter);
  }
  clients.stop();
  days?.stop();
  stopReaders?.();
  await stopLearners();
  killHolders();
  cluster.faultProfile = CALM;
  injector.stop();
  await pause(world, Math.max(...cluster.datacenters.map(stalledUntilMs)) - world.schedule.nowMs());
  ledger.calmSinceMs = world.schedule.nowMs();
  world.trace.line([], () => "all faults end");
  const isCalm = () => upgrade.isDone() && days?.isDone() !== false;
  const settled = settle(
    world,
    cluster,
    observer,
    () => clients.isDone() && isCalm() && load?.isDone() !== false,
  );
  const isSettled = () =>
    isCalm() &&
    cluster.datacenters.every(({ suspended }) => suspended.untilMs <= world.schedule.nowMs()) &&
    cluster.drivers.some((driver) => driver.settled && !driver.stopped) &&
    members(cluster, observer).every(
      ({ replica }) => replica?.epoch === ledger.chain.at(-1)?.epoch,
    );
  if (load !== null)
    await verifyProgress({
      world,
      load,
      voters: () => voters(cluster, observer),
      mirrors: ledger.mirrors,
      isSettled,
    });
  await settled;
  for (const mirror of members(cluster, observer)) checkDeleted(ledger, mirror, mirror.keys.keys());
  if (world.violation === null) countLearners({ world, cluster, ledger }, learners);
  await awaitLeaseExpiry(world, cluster, observer);
  // With f voters down, the slow path takes two round trips to the farthest peer. Over slow links,
  // that exceeds the clients' timeout.
  const timeoutMs = Math.max(plan.workload.timeoutMs, 3 * (load?.roundTripMs() ?? 0));
  await verifyAvailability({ world, cluster, plan, history }, timeoutMs);
  return lastBackup();
}

/**
 * I19: every voter serves requests and every learner reads, and the remaining ones still do with f
 * voters down.
 */
async function verifyAvailability(
  { world, cluster, plan, history }: Pick<Scenario, "world" | "cluster" | "plan" | "history">,
  timeoutMs: number,
): Promise<void> {
  const wantedAs = (voter: boolean) =>
    cluster.datacenters.filter(
      ({ lost, number }) => !lost && cluster.desired.wanted.get(number)?.voter === voter,
    );
  const voting = wantedAs(true);
  const prober = startClients({
    world,
    datacenters: () => voting,
    history,
    workload: { ...plan.workload, clients: 0, timeoutMs },
  });
  await probeAll(world, voting, wantedAs(false), prober, plan);
  const stopped = world.rng.fork("away").shuffle(voting).slice(0, thresholds(voting.length).f);
  for (const datacenter of stopped)
    for (const process of running(datacenter, "any")) process.kill("its datacenter is down");
  const left = voting.filter((datacenter) => !stopped.includes(datacenter));
  await probeAll(world, left, wantedAs(false), prober, plan);
}

/**
 * Waits until no request is in flight and the members have converged. Meanwhile it runs a
 * membership driver at a remaining voter.
 */
export async function settle(
  world: World,
  cluster: Cluster,
  observer: Observer,
  isQuiet: () => boolean,
  membersMs: number = MEMBERS_SETTLE_MS,
): Promise<void> {
  const startMs = world.schedule.nowMs();
  const since: OpenSince = new Map();
  for (const driver of cluster.drivers) driver.stopped = true;
  // Remove lost datacenters, as an operator would.
  for (const { number, lost } of cluster.datacenters)
    if (lost) cluster.desired.wanted.delete(number);
  let driver: Driver | null = null;
  while (world.violation === null) {
    // A process that started just before the faults ended may have been killed by one.
    for (const datacenter of cluster.datacenters) cluster.boot(datacenter);
    const homes = voters(cluster, observer);
    if (driver === null || !homes.includes(driver.datacenter)) {
      if (driver !== null) driver.stopped = true;
      driver = homes[0] === undefined ? null : cluster.drive(homes[0]);
    }
    const now = world.schedule.nowMs();
    const all = members(cluster, observer);
    const old = overdue(since, all, { nowMs: now, maxMs: SETTLE_MS });
    if (old !== null) return violate(world, "I19", old.message, old.ids);
    const left = whyNotConverged(observer.ledger, all);
    // A request in flight may still create an instance, which must finish too.
    if (left === null && driver?.settled === true && isQuiet()) return;
    if (now - startMs > membersMs)
      return violate(
        world,
        "I19",
        left?.message ??
          `the members are not as they were wanted: ${JSON.stringify([...cluster.desired.wanted])}`,
        left?.ids,
      );
    await pause(world, 100);
  }
}

/**
 * L3 and L4: all holders are dead, so their leases and keys must be gone within the longest TTL
 * plus 5 s.
 */
async function awaitLeaseExpiry(world: World, cluster: Cluster, observer: Observer): Promise<void> {
  const untilMs = world.schedule.nowMs() + TTL_MS_MAX / SLOWEST_RATE + 5_000;
  while (world.violation === null) {
    const left = leaseLeft(members(cluster, observer));
    if (left === null) return;
    if (world.schedule.nowMs() > untilMs) return violate(world, "L3", left);
    await pause(world, 100);
  }
}

/** The voters of the newest epoch. Those that will remain voters come first. */
function voters(cluster: Cluster, { ledger }: Observer): SimDatacenter[] {
  const voting = [...ledger.mirrors.values()].filter(
    ({ datacenter, replica }) =>
      !datacenter.lost &&
      replica !== null &&
      (ledger.chain.at(-1)?.voters.includes(replica.self) ?? false),
  );
  const stays = (datacenter: SimDatacenter) =>
    cluster.desired.wanted.get(datacenter.number)?.voter === true ? 0 : 1;
  return voting
    .map(({ datacenter }) => datacenter)
    .sort((a, b) => stays(a) - stays(b) || a.number - b.number);
}

/** The replicas that must converge: the desired members that are not lost. */
function members(cluster: Cluster, { ledger }: Observer): Mirror[] {
  return [...ledger.mirrors.values()].filter(
    ({ datacenter, replica }) =>
      !datacenter.lost && cluster.desired.wanted.has(datacenter.number) && replica !== null,
  );
}

/**
 * Reads every key at each of these datacenters, and writes once at each voter. It retries, because
 * one may just have restarted or lost peers.
 */
async function probeAll(
  world: World,
  voting: readonly SimDatacenter[],
  learners: readonly SimDatacenter[],
  clients: Clients,
  plan: Plan,
): Promise<void> {
  const keys = Array.from({ length: plan.workload.keys }, (_, i) => [
    `k${i + 1}`,
    `c${i + 1}`,
  ]).flat();
  const probe = async (client: number, datacenter: SimDatacenter, request: ClientRequest) => {
    for (let attempts = 0; attempts < 20 && world.violation === null; attempts++) {
      const operation = await clients.request(client, datacenter, request);
      if (operation?.response.kind === "read" || operation?.response.kind === "done") return;
      await pause(world, 500);
    }
    if (world.violation === null)
      violate(
        world,
        "I19",
        `datacenter ${datacenter.number} does not serve a ${request.kind} after all faults have ended`,
      );
  };
  const write = (datacenter: SimDatacenter): ClientRequest => ({
    kind: "propose",
    commands: [{ kind: "add", key: `c${datacenter.number}` as Key, delta: 1n }],
    idempotencyKey: null,
  });
  await Promise.all(
    [...voting, ...learners].flatMap((datacenter, i) =>
      Array.from({ length: READERS }, async (_, lane) => {
        const client = 1_000 + i * READERS + lane;
        if (lane === 0 && i < voting.length) await probe(client, datacenter, write(datacenter));
        for (let at = lane; at < keys.length; at += READERS)
          await probe(client, datacenter, { kind: "read", key: keys[at] as Key });
      }),
    ),
  );
}
