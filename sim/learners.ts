/**
 * Learners with readers of their own (RECONFIGURE 3d). While these read, a learner is cut off from
 * the other ones, is down across a purge or a truncation, and is promoted or removed.
 */
import { isReceivingSnapshot } from "../protocol/chain.ts";
import { frontierWithin } from "../protocol/frontier.ts";
import { fixedLimits } from "../protocol/limits.ts";
import { boundsLog } from "../protocol/truncation.ts";
import { type Clients, drawKey, drawList, type Workload } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import { running, type SimDatacenter } from "./datacenter.ts";
import { hold } from "./faults.ts";
import type { ClientRequest } from "./history.ts";
import { type Ledger, type Mirror, replicaIdOf } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { pause, violate, type World } from "./world.ts";

const FATES = ["stays", "promoted", "removed"] as const;
/** What a learner can miss while it is down. */
export type Housekeeping = "purge" | "truncation";

export type LearnerPlan = {
  /** Whether it joins as a voter, and is demoted while it has writes in flight. */
  readonly isDemoted: boolean;
  /** It goes down soon after the workload has begun, and stays down until it has missed these. */
  readonly misses: readonly Housekeeping[];
  /** How it is cut off from the other learners. A firewall outlasts the faults. */
  readonly cut: "partition" | "firewall" | null;
  readonly fate: (typeof FATES)[number];
  /** The time until its fate, if it does not go down. */
  readonly afterMs: number;
};
export type Learner = LearnerPlan & {
  readonly datacenter: SimDatacenter;
  readonly missed: Set<Housekeeping>;
};

type Dependencies = { readonly world: World; readonly cluster: Cluster; readonly ledger: Ledger };
type ReaderDependencies = Dependencies & { readonly clients: Clients; readonly workload: Workload };
type State = { isStopped: boolean };

const FIRST_CLIENT = 3_000;
const JOIN_MS_MAX = 30_000;
const REST_MS_MAX = 200;
const POLL_MS = 50;
/** Shorter than `quorumLostMs`, so that the learner goes on admitting reads. */
const UNAWARE_MS_MAX = 2_500;

type Run = {
  readonly replicas: number;
  readonly countMin: number;
  readonly allowsFirewall: boolean;
  readonly workMs: number;
  readonly housekeeping: readonly Housekeeping[];
};

export function drawLearners(rng: Rng, run: Run): LearnerPlan[] {
  // All of them may be promoted.
  const free = fixedLimits.votersMax - run.replicas;
  const count = Math.max(run.countMin, Math.min(rng.between(1, 4), free));
  const lasting = run.allowsFirewall ? "firewall" : "partition";
  const cut = rng.pick([null, "partition", lasting, lasting] as const);
  return Array.from({ length: count }, () => {
    const isDemoted = rng.chance(0.3);
    const misses = isDemoted || rng.chance(0.5) ? run.housekeeping : [];
    return { isDemoted, misses, cut, fate: rng.pick(FATES), afterMs: rng.next() * run.workMs };
  });
}

/** Resolves once the learners have their snapshots, and those that are to be demoted vote. */
export async function addLearners(
  deps: Dependencies,
  plans: readonly LearnerPlan[],
): Promise<Learner[]> {
  const { world, cluster } = deps;
  const learners = plans.map(
    (plan): Learner => ({ ...plan, datacenter: cluster.addDatacenter(), missed: new Set() }),
  );
  for (const { datacenter, isDemoted } of learners)
    cluster.desired.wanted.set(datacenter.number, { voter: isDemoted });
  const hasJoined = ({ datacenter, isDemoted }: Learner) =>
    isDemoted ? votes(deps, datacenter) : isLearner(datacenter);
  const endMs = world.schedule.nowMs() + JOIN_MS_MAX;
  while (world.violation === null && !learners.every(hasJoined)) {
    if (world.schedule.nowMs() > endMs) violate(world, "I19", "a learner did not join");
    await pause(world, 100);
  }
  return learners;
}

/**
 * @returns a function that stops the readers and ends the partitions. Learners that are down then
 * return and meet their fates. The other fates that are still to come are cancelled.
 */
export function startLearners(
  deps: ReaderDependencies,
  learners: readonly Learner[],
): () => Promise<void> {
  const state: State = { isStopped: false };
  cutLinks(deps, state, learners);
  for (const { datacenter } of learners) void readRepeatedly(deps, state, datacenter);
  const lives = learners.map((learner) => live(deps, state, learner));
  return async () => {
    state.isStopped = true;
    await Promise.all(lives);
  };
}

/** Counts what the learners went through. Call this once all members have the same digest. */
export function countLearners(deps: Dependencies, learners: readonly Learner[]): void {
  const { world, cluster } = deps;
  const count = (what: string) => world.coverage.count("edge", what);
  if (learners.length > 1) count(`${learners.length} learners`);
  for (const { datacenter, isDemoted, missed } of learners) {
    if (datacenter.lost) continue;
    const isMember = cluster.desired.wanted.has(datacenter.number);
    const end = !isMember ? "removed" : votes(deps, datacenter) ? "promoted" : "revived";
    for (const what of missed) {
      count(`${end} after a ${what}`);
      if (isDemoted && isMember) count(`demoted voter returned after a ${what}`);
    }
    if (learners.some((other) => deps.ledger.isCut(datacenter, other.datacenter)))
      count("converged behind a firewall");
  }
}

/**
 * A firewall may separate learners from format 9 on, and is opened before a promotion
 * (TRUNCATION 11). A partition needs no format, because it ends with the faults.
 */
function cutLinks(deps: Dependencies, state: State, learners: readonly Learner[]): void {
  const { world, cluster, ledger } = deps;
  if (learners.length < 2) return;
  const cuts = new Map(learners.map(({ datacenter, cut }) => [datacenter, cut]));
  const isApart = (datacenter: SimDatacenter) => {
    const cut = cuts.get(datacenter) ?? null;
    return (
      cut !== null &&
      (cut === "firewall" ? boundsLog(ledger.chain.at(-1)) : !state.isStopped) &&
      cluster.desired.wanted.get(datacenter.number)?.voter !== true &&
      !votes(deps, datacenter)
    );
  };
  ledger.isCut = (a, b) => a !== b && isApart(a) && isApart(b);
  cluster.network.setFirewall(ledger.isCut);
  if (learners[0]?.cut === "partition") world.coverage.count("edge", "partition between learners");
}

async function live(deps: Dependencies, state: State, learner: Learner): Promise<void> {
  const { world } = deps;
  const { datacenter, misses } = learner;
  const rng = world.rng.fork(`life of learner ${datacenter.number}`);
  /** Ends early when the faults do. */
  const wait = async (ms: number, isOver = () => false) => {
    for (let left = ms; left > 0 && !isOver() && !state.isStopped; left -= POLL_MS)
      await pause(world, Math.min(left, POLL_MS));
  };
  if (learner.isDemoted) {
    await wait(rng.next() * 1_500);
    if (state.isStopped || !demote(deps, datacenter)) return;
    await wait(Number.POSITIVE_INFINITY, () => !votes(deps, datacenter));
  }
  // A demoted voter may go down before it has learned of the new epoch.
  await wait(misses.length === 0 ? learner.afterMs : rng.next() ** 2 * 1_500);
  if (state.isStopped) return;
  if (misses.length === 0) return meetFate(deps, rng, learner);

  datacenter.isDown = true;
  for (const process of running(datacenter, "any")) process.kill("its edge region is down");
  await wait(Number.POSITIVE_INFINITY, () => {
    recordMissed(deps, learner);
    return misses.every((what) => learner.missed.has(what));
  });
  // If it returns before the voters have pruned their log, it catches up without a resync.
  await wait(rng.next() * 1.5 * world.limits.keepDecidedMs);
  const isFateFirst = rng.chance(0.4);
  if (isFateFirst) meetFate(deps, rng, learner);
  await wait(rng.next() * 1_000);
  datacenter.isDown = false;
  deps.cluster.boot(datacenter);
  await wait(rng.next() * 1_000);
  if (!isFateFirst) meetFate(deps, rng, learner);
}

function recordMissed(deps: Dependencies, { datacenter, missed }: Learner): void {
  const { ledger } = deps;
  const mirror = ledger.mirrors.get(datacenter.number) as Mirror;
  // The other membership changes may have come first.
  if (ledger.removed.has(replicaIdOf(mirror)) || votes(deps, datacenter)) return;
  if (ledger.purgedOnDay > mirror.day) missed.add("purge");
  for (const { datacenter: other, floor } of ledger.mirrors.values())
    if (votes(deps, other) && !frontierWithin(floor, mirror.executed)) missed.add("truncation");
}

/** Whether it votes in the newest epoch, of which it may not know yet. */
function votes({ ledger }: Dependencies, { number }: SimDatacenter): boolean {
  const self = replicaIdOf(ledger.mirrors.get(number) as Mirror);
  return ledger.chain.at(-1)?.voters.includes(self) ?? false;
}

function isLearner(datacenter: SimDatacenter): boolean {
  return running(datacenter).some(({ replica }) => replica.isLearner());
}

/** @returns false if the other membership changes have removed it, or left too few voters */
function demote({ world, cluster }: Dependencies, { number }: SimDatacenter): boolean {
  const { wanted } = cluster.desired;
  const voters = cluster.datacenters.filter((each) => !each.lost && wanted.get(each.number)?.voter);
  if (!wanted.has(number) || voters.length <= 2) return false;
  world.trace.line([], () => `voter ${number} is demoted`);
  wanted.set(number, { voter: false });
  return true;
}

function meetFate(deps: Dependencies, rng: Rng, { datacenter, fate }: Learner): void {
  const { wanted } = deps.cluster.desired;
  // The other membership changes may have come first.
  if (fate === "stays" || datacenter.lost || wanted.get(datacenter.number)?.voter !== false) return;
  deps.world.trace.line([], () => `learner ${datacenter.number} is ${fate}`);
  if (fate === "promoted") wanted.set(datacenter.number, { voter: true });
  else wanted.delete(datacenter.number);
  // It may then miss its removal, and the writes before it (PROPOSAL 60a).
  if (fate === "removed" && rng.chance(0.5)) hold(deps, datacenter, rng.next() * UNAWARE_MS_MAX);
}

async function readRepeatedly(
  deps: ReaderDependencies,
  state: State,
  datacenter: SimDatacenter,
): Promise<void> {
  const { world } = deps;
  const rng = world.rng.fork(`learner ${datacenter.number}`);
  let hasResynced = false;
  while (!state.isStopped && world.violation === null) {
    const phase = phaseOf(deps, datacenter, hasResynced);
    hasResynced ||= phase === "during a resync";
    // Not awaited, so that a read that waits for a quorum does not hide the next phase.
    if (phase !== null) void readOnce(deps, rng, datacenter, phase);
    await pause(world, 1 + rng.next() * REST_MS_MAX);
  }
}

/** Null once it votes, or knows of its removal. The other clients still send it requests. */
function phaseOf(
  { cluster }: Dependencies,
  datacenter: SimDatacenter,
  hasResynced: boolean,
): string | null {
  if (running(datacenter).some(({ replica }) => isReceivingSnapshot(replica.report())))
    return "during a resync";
  if (!isLearner(datacenter)) return null;
  const wanted = cluster.desired.wanted.get(datacenter.number);
  if (wanted === undefined) return "during its removal";
  if (wanted.voter) return "during its promotion";
  return hasResynced ? "after a resync" : "at rest";
}

async function readOnce(
  { world, clients, workload }: ReaderDependencies,
  rng: Rng,
  datacenter: SimDatacenter,
  phase: string,
): Promise<void> {
  const request: ClientRequest = rng.chance(0.3)
    ? drawList(rng, workload)
    : { kind: "read", key: drawKey(rng, workload, rng.chance(0.3)) };
  const operation = await clients.request(FIRST_CLIENT + datacenter.number, datacenter, request);
  const kind = operation?.response.kind ?? "unknown";
  if (kind !== "unknown")
    world.coverage.count("learner", `${kind === "refused" ? "refused" : "served"} ${phase}`);
}
