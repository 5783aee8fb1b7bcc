/**
 * Random fault injection: partitions, crashes, stalls, clock skew, lost storage and membership
 * changes.
 */

import { fixedLimits } from "../protocol/limits.ts";
import { thresholds } from "../protocol/quorum.ts";
import type { Cluster } from "./cluster.ts";
import {
  running,
  type SimDatacenter,
  STALL_MS_MAX,
  stalledUntilMs,
  suspend,
} from "./datacenter.ts";
import type { Ledger } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { pause, type World } from "./world.ts";

export type Faults = {
  /** Mean time between two faults; 0 for none. */
  readonly everyMs: number;
  readonly reconfigurations: number;
  /** How many datacenters may be lost permanently. */
  readonly losses: number;
  /** The mean time between two membership changes or losses. */
  readonly membersEveryMs: number;
  /**
   * The hours that pass during the run. They are less than a day, so that a retry is always
   * recognized.
   */
  readonly hours: number;
};

const KINDS = {
  partition: 35,
  crash: 25,
  stall: 20,
  crashAll: 3,
  clock: 8,
  pause: 6,
  suspend: 4,
  blink: 5,
  calm: 8,
} as const;
const HOUR_MS = 3_600_000;
const WRONG_HOURS = [0, 1, -1, 5, -5, 30, -30, 72, -72] as const;
const PARTITIONS = {
  "one isolated": 30,
  halves: 20,
  "one way": 25,
  bridge: 10,
  "one link": 20,
} as const;
const STALLS = ["frozen server", "slow store", "hanging store"] as const;

export type FaultDeps = {
  readonly world: World;
  readonly cluster: Cluster;
  readonly ledger: Ledger;
  readonly faults: Faults;
};
export type FaultInjector = {
  /** Restarts crashed processes and heals partitions. Stalls end by themselves. */ stop(): void;
};

export function startFaults(deps: FaultDeps): FaultInjector {
  const { world, faults } = deps;
  const rng = world.rng.fork("faults");
  const state = {
    stopped: false,
    wrongClock: rng.pick(deps.cluster.datacenters),
    lostAtMs: new Map(),
  };
  deps.ledger.onLink = () => {
    for (const datacenter of deps.cluster.datacenters)
      if (isAlone(deps.ledger, datacenter)) datacenter.wallSkewMs = 0;
    undoFatalLosses(deps, state);
  };
  if (faults.everyMs > 0) void injectFaults(deps, rng, state);
  if (faults.hours > 0) void passHours(deps, world.rng.fork("hours"), state);
  if (faults.reconfigurations > 0 || faults.losses > 0)
    void changeMembers(deps, world.rng.fork("members"), state);
  return {
    stop() {
      state.stopped = true;
      deps.cluster.network.healAll();
      for (const datacenter of deps.cluster.datacenters) deps.cluster.boot(datacenter);
    },
  };
}

type State = {
  stopped: boolean;
  /** The only datacenter whose clock may be far off. */
  readonly wrongClock: SimDatacenter;
  readonly lostAtMs: Map<SimDatacenter, number>;
};

async function injectFaults(deps: FaultDeps, rng: Rng, state: State): Promise<void> {
  const { world, cluster, faults } = deps;
  for (;;) {
    await pause(world, rng.next() * 2 * faults.everyMs);
    if (state.stopped) return;
    const kind = rng.weighted(KINDS);
    world.trace.line([], () => `fault: ${kind}`);
    if (kind !== "partition" && kind !== "stall" && kind !== "calm")
      world.coverage.count("fault", kind);
    const here = cluster.datacenters.filter(({ lost }) => !lost);
    switch (kind) {
      case "partition":
        void partition(deps, rng, state);
        break;
      case "crash":
        crash(deps, rng, state, [rng.pick(here)]);
        break;
      case "crashAll":
        crash(deps, rng, state, here);
        break;
      case "stall":
        stall(world, rng, rng.pick(here));
        break;
      case "clock":
        skewClock(deps, rng, rng.pick(here), state);
        break;
      case "pause":
        hold(deps, rng.pick(here), rng.next() * 4_000);
        break;
      case "suspend": {
        // A suspended datacenter is also unreachable.
        const datacenter = rng.pick(here);
        const ms = rng.next() * 6_000;
        suspend(datacenter, world.schedule.nowMs(), ms);
        hold(deps, datacenter, ms);
        break;
      }
      case "blink":
        // Its connections to Redis broke and were reopened, so it verifies its storage again.
        for (const { replica } of running(rng.pick(here), "any")) replica.verifyStorage();
        break;
      case "calm":
        break;
    }
  }
}

/** A gray failure: the datacenter stays reachable and loses nothing, but responds late. */
function stall(world: World, rng: Rng, datacenter: SimDatacenter): void {
  const kind = rng.pick(STALLS);
  const nowMs = world.schedule.nowMs();
  const servers = running(datacenter);
  if (servers.length === 0 || stalledUntilMs(datacenter) > nowMs) return;
  const untilMs = nowMs + rng.next() * STALL_MS_MAX;
  world.coverage.count("fault", kind);
  world.trace.line(
    [],
    () => `datacenter ${datacenter.number} has a ${kind} until ${(untilMs / 1000).toFixed(3)} s`,
  );
  if (kind === "frozen server") rng.pick(servers).pausedUntilMs = untilMs;
  else
    datacenter.slowStore = {
      ms: kind === "slow store" ? rng.pick([100, 500]) : Number.POSITIVE_INFINITY,
      untilMs,
    };
}

/**
 * Skews a wall clock. One datacenter may be days off. All others are nearly right, as the clocks of
 * a quorum must be.
 */
function skewClock(
  { ledger }: FaultDeps,
  rng: Rng,
  datacenter: SimDatacenter,
  { wrongClock }: State,
): void {
  const skewMs =
    datacenter === wrongClock ? rng.pick(WRONG_HOURS) * HOUR_MS : rng.pick([-30_000, 0, 30_000]);
  datacenter.wallSkewMs = isAlone(ledger, datacenter) ? 0 : skewMs;
}

/**
 * A sole voter has no clock to compare with, so its own must be right (spec/KEYS.md, "The time").
 * This holds until each of its processes knows of the other voters.
 */
function isAlone({ chain, mirrors }: Ledger, datacenter: SimDatacenter): boolean {
  const self = mirrors.get(datacenter.number)?.replica?.self;
  const links = [
    chain.at(-1),
    ...running(datacenter, "any").map(({ replica }) => chain[replica.report().epoch - 1]),
  ];
  return links.some((link) => link?.voters.length === 1 && link.voters[0] === self);
}

/**
 * Advances all clocks by several hours at a time, so that hours of idempotency records are closed
 * within a run.
 */
async function passHours(deps: FaultDeps, rng: Rng, state: State): Promise<void> {
  const { world, faults } = deps;
  skewClock(deps, rng, state.wrongClock, state);
  for (let left = faults.hours; left > 0; ) {
    await pause(world, rng.next() * 3_000);
    if (state.stopped) return;
    const hours = Math.min(left, rng.between(1, 4));
    left -= hours;
    world.passedMs += hours * HOUR_MS;
    world.hoursPassedAtMs = world.schedule.nowMs();
    world.coverage.count("fault", "hours pass");
    world.trace.line([], () => `${hours} hours pass`);
  }
}

/**
 * Kills all processes of these datacenters, or sometimes only the first, and restarts them after a
 * delay.
 */
function crash(
  { world, cluster }: FaultDeps,
  rng: Rng,
  state: State,
  datacenters: readonly SimDatacenter[],
): void {
  for (const datacenter of datacenters) {
    const victims = rng.chance(0.3)
      ? running(datacenter, "any").slice(0, 1)
      : running(datacenter, "any");
    for (const process of victims) process.kill("fault");
    world.schedule.after(rng.pick([0, 50, 500, 3_000]) * rng.next(), () => {
      if (!state.stopped) cluster.boot(datacenter);
    });
  }
}

/** Isolates the datacenter for `ms`. To its peers this looks like a process pause. */
export function hold(
  { world, cluster }: Pick<FaultDeps, "world" | "cluster">,
  datacenter: SimDatacenter,
  ms: number,
): void {
  const others = cluster.datacenters.filter((other) => other !== datacenter);
  for (const other of others) {
    cluster.network.partition(datacenter, other);
    cluster.network.partition(other, datacenter);
  }
  world.schedule.after(ms, () => {
    for (const other of others) {
      cluster.network.heal(datacenter, other);
      cluster.network.heal(other, datacenter);
    }
  });
}

async function partition({ world, cluster }: FaultDeps, rng: Rng, state: State): Promise<void> {
  const kind = rng.weighted(PARTITIONS);
  world.coverage.count("fault", kind);
  const links = drawPartition(rng, cluster.datacenters, kind);
  const flapping = rng.chance(0.15);
  if (flapping) world.coverage.count("fault", "flapping");
  const endMs = world.schedule.nowMs() + rng.pick([300, 2_000, 8_000]) * rng.next();
  do {
    for (const [from, to] of links) cluster.network.partition(from, to);
    await pause(world, flapping ? 20 + 400 * rng.next() : endMs - world.schedule.nowMs());
    for (const [from, to] of links) cluster.network.heal(from, to);
    if (flapping) await pause(world, 300 * rng.next());
  } while (!state.stopped && world.schedule.nowMs() < endMs);
}

function drawPartition(
  rng: Rng,
  datacenters: readonly SimDatacenter[],
  kind: keyof typeof PARTITIONS,
): (readonly [SimDatacenter, SimDatacenter])[] {
  const shuffled = rng.shuffle(datacenters);
  const [one, two] = shuffled as [SimDatacenter, SimDatacenter];
  const others = shuffled.slice(1);
  const both = (a: readonly SimDatacenter[], b: readonly SimDatacenter[]) =>
    a.flatMap((x) => b.flatMap((y) => [[x, y] as const, [y, x] as const]));
  switch (kind) {
    case "one isolated":
      return both([one], others);
    case "one way":
      return rng.pick([
        [[one, two] as const],
        others.map((to) => [one, to] as const),
        others.map((from) => [from, one] as const),
      ]);
    case "one link":
      return both([one], [two]);
    case "bridge": {
      // The first datacenter reaches both sides, which cannot reach each other.
      const middle = Math.floor(shuffled.length / 2);
      return both(shuffled.slice(1, middle + 1), shuffled.slice(middle + 1));
    }
    default: {
      const at = rng.between(1, shuffled.length - 1);
      return both(shuffled.slice(0, at), shuffled.slice(at));
    }
  }
}

/**
 * Adds, removes, replaces and destroys datacenters. It never destroys more than the newest epoch
 * tolerates.
 */
async function changeMembers(
  { world, cluster, ledger, faults }: FaultDeps,
  rng: Rng,
  state: State,
): Promise<void> {
  let changes = faults.reconfigurations;
  let losses = faults.losses;
  cluster.desired.removesByList = world.rng.fork("requests").chance(0.3);
  while (changes + losses > 0) {
    await pause(world, 100 + rng.next() * 2 * faults.membersEveryMs);
    if (state.stopped) return;
    const wanted = cluster.datacenters.filter(
      (datacenter) => cluster.desired.wanted.has(datacenter.number) && !datacenter.lost,
    );
    if (losses > 0 && rng.chance(losses / (changes + losses))) {
      losses--;
      const victim = rng.pick(wanted);
      if (spare(cluster, ledger) > 0) {
        lose(world, victim);
        state.lostAtMs.set(victim, world.schedule.nowMs());
        if (cluster.drivers.some((driver) => !driver.stopped && !driver.settled))
          world.coverage.count("members", "lost meanwhile");
        if ([...ledger.mirrors.values()].some(({ replica }) => replica?.frozen === true))
          world.coverage.count("members", "lost while frozen");
        if (rng.chance(0.8))
          replace(cluster, victim, rng.chance(0.5) ? rng.between(0, 4_000) : 0, world);
      }
    } else {
      changes--;
      change(world, cluster, rng, wanted);
    }
    if (rng.chance(0.5)) moveDriver(world, cluster, { rng, state });
  }
}

/** How many more voter failures the newest epochs tolerate. */
function spare(cluster: Cluster, { chain, mirrors }: Ledger): number {
  const lost = new Set(
    [...mirrors.values()]
      .filter(({ datacenter }) => datacenter.lost)
      .map(({ replica }) => replica?.self ?? 0),
  );
  const left = chain
    .slice(-2)
    .map(({ voters }) => thresholds(voters.length).f - voters.filter((id) => lost.has(id)).length);
  // The desired members may become the voters of the next epoch.
  const wanted = [...cluster.desired.wanted.keys()].map(
    (number) => cluster.datacenters[number - 1] as SimDatacenter,
  );
  return Math.min(
    ...left,
    thresholds(Math.max(1, Math.min(9, wanted.length))).f -
      wanted.filter((datacenter) => datacenter.lost).length,
  );
}

export function lose(world: World, datacenter: SimDatacenter): void {
  datacenter.lost = true;
  for (const process of running(datacenter, "any")) process.kill("its datacenter is lost");
  world.trace.line([], () => `datacenter ${datacenter.number} is lost for good`);
  world.coverage.count("fault", "datacenter lost");
}

/**
 * A voter can be lost after it has passed the check of RECONFIGURE step 3a, and before the next
 * epoch is decided. If that epoch then has no quorum, the loss exceeds what it tolerates, and
 * becomes a crash. An older loss stays, so that a missing check is still found.
 */
export function undoFatalLosses(
  { world, cluster, ledger }: Omit<FaultDeps, "faults">,
  { lostAtMs }: Pick<State, "lostAtMs">,
): void {
  const voters = ledger.chain.at(-1)?.voters ?? [];
  const lost = [...lostAtMs].filter(([{ number }]) =>
    voters.some((id) => id === ledger.mirrors.get(number)?.replica?.self),
  );
  if (voters.length - lost.length >= thresholds(voters.length).slow) return;
  for (const [datacenter] of lost.filter(
    ([, atMs]) => world.schedule.nowMs() - atMs < world.limits.suspectMs,
  )) {
    datacenter.lost = false;
    lostAtMs.delete(datacenter);
    world.trace.line(
      [],
      () => `datacenter ${datacenter.number} returns, since the new epoch has no quorum without it`,
    );
    world.schedule.after(0, () => cluster.boot(datacenter));
  }
}

function replace(cluster: Cluster, old: SimDatacenter, afterMs: number, world: World): void {
  world.schedule.after(afterMs, () => {
    const request = cluster.desired.wanted.get(old.number);
    if (request === undefined) return;
    cluster.desired.wanted.delete(old.number);
    cluster.desired.wanted.set(cluster.addDatacenter().number, request);
  });
}

function change(world: World, cluster: Cluster, rng: Rng, wanted: readonly SimDatacenter[]): void {
  const voters = wanted.filter(({ number }) => cluster.desired.wanted.get(number)?.voter === true);
  const kind = rng.weighted({ add: 30, remove: 25, replace: 25, learner: 10, turn: 10 });
  world.trace.line([], () => `members: ${kind}`);
  world.coverage.count("members", kind);
  const isSwap = kind === "replace" && rng.fork(`swap ${cluster.datacenters.length}`).chance(0.4);
  const free = fixedLimits.votersMax - cluster.desired.wanted.size;
  if (kind === "add" && free > 0)
    for (let count = Math.min(free, rng.between(1, 2)); count > 0; count--)
      cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: true });
  else if (kind === "learner" && free > 0)
    cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: false });
  else if (kind === "remove" && voters.length > 2)
    cluster.desired.wanted.delete(rng.pick(voters).number);
  else if (kind === "turn" && voters.length > 2) {
    const datacenter = rng.pick(wanted);
    cluster.desired.wanted.set(datacenter.number, {
      voter: cluster.desired.wanted.get(datacenter.number)?.voter !== true,
    });
  } else if (free > 0 && isSwap)
    swap(world, cluster, rng.shuffle(voters).slice(0, Math.min(free, rng.between(1, 2))));
  else if (wanted.length > 0) replace(cluster, rng.pick(wanted), 0, world);
}

/** Turns these voters into learners, and adds as many new voters in the same request. */
function swap(world: World, cluster: Cluster, voters: readonly SimDatacenter[]): void {
  world.coverage.count("members", "swap");
  for (const { number } of voters) {
    cluster.desired.wanted.set(number, { voter: false });
    cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: true });
  }
}

/** Starts a new membership driver at a remaining member, usually after killing the old ones. */
function moveDriver(
  world: World,
  cluster: Cluster,
  { rng, state }: { readonly rng: Rng; readonly state: State },
): void {
  if (rng.chance(0.7)) for (const driver of cluster.drivers) driver.stopped = true;
  const homes = cluster.datacenters.filter(
    ({ number, lost }) => !lost && cluster.desired.wanted.has(number),
  );
  world.schedule.after(rng.next() * 2_000, () => {
    // After the faults, `settle` runs its own driver. Two drivers would take the coordinator role
    // from each other for ever.
    if (!state.stopped) cluster.drive(rng.pick(homes));
  });
}
