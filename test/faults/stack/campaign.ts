/**
 * One run of the whole-stack campaign: rounds of the mixed workload under faults, with restores
 * between them.
 */
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Rng } from "../../../sim/random.ts";
import { SMALL_PAGES_FOLDER } from "./clients.ts";
import { type ConsulPlan, consulActors } from "./consul/actors.ts";
import { prepareRestores } from "./consul/restores.ts";
import { injectFaults, injectGatewayFaults } from "./faults.ts";
import { type FloodPlan, runFlood } from "./flood.ts";
import { disturbLearner, type LearnerPlan } from "./learners.ts";
import { injectOutage } from "./outage.ts";
import type { Gateways, Stack } from "./stack.ts";
import { audited } from "./workload/audited.ts";
import { backups, checkRestored } from "./workload/backups.ts";
import { boundedReads } from "./workload/bounded-reads.ts";
import { deployments } from "./workload/deployments.ts";
import { history } from "./workload/history.ts";
import { createHoldings, type Holdings } from "./workload/holdings.ts";
import { leases } from "./workload/leases.ts";
import { brokenLocks, contenders, handovers } from "./workload/locks.ts";
import { moves } from "./workload/moves.ts";
import { outcomes } from "./workload/outcomes.ts";
import { bulk, prefixes } from "./workload/prefixes.ts";
import { registrations } from "./workload/registrations.ts";
import { queuers } from "./workload/semaphores.ts";
import { caches, snapshots } from "./workload/snapshots.ts";
import { createStates } from "./workload/states.ts";
import { transfers } from "./workload/transfers.ts";
import { undeletes } from "./workload/undeletes.ts";
import { watchers } from "./workload/watchers.ts";
import { type Actor, eventually, insist } from "./workload/work.ts";

export type Plan = ConsulPlan & {
  /** Of all keys of the run. */
  readonly prefix: string;
  /** For how long faults start in the first round. */
  readonly faultsMs: number;
  readonly longPartition: boolean;
  /** How often the first round's backup is restored. */
  readonly restores: number;
  /**
   * Whether a last round has a long outage, with stores of limited capacity. It needs the three
   * original voters.
   */
  readonly outage: boolean;
  /** Set if a last round has clients at a learner. It needs the three original voters too. */
  readonly learner?: LearnerPlan | undefined;
  /** Set if the run ends with bulk writes beside lock holders. */
  readonly flood?: FloodPlan | undefined;
  /** Actors that only one implementation of the stack can run. */
  readonly extraActors?: Readonly<Record<string, Actor>>;
};
type Round = Pick<Plan, "extraActors"> & {
  readonly prefix: string;
  readonly clients: readonly Client[];
  readonly holdings: Holdings;
  /** The name of the lock that all rounds contend for. */
  readonly lock: string;
  readonly keepBackup: (backup: Uint8Array) => void;
  /** How many standbys wait, each for a key of its own. Default: one. */
  readonly standbys?: number;
  /** The factor by which the actors' pauses are longer. Default: 1. */
  readonly slowdown?: number;
  /** The names of the actors that run. Default: all. */
  readonly only?: readonly string[];
  /** The workload runs until this ends, or calls `stop`. */
  readonly during: (stop: () => void) => Promise<void>;
};

const RESTORED_ROUND_MS = 1_500;
/**
 * The rounds of an outage and of a learner are much longer than the others, and their histories
 * must stay small enough to check.
 */
const LONG_ROUND_SLOWDOWN = 5;
/** Time for a resumed server to process the requests that queued up, before the final checks. */
const DRAIN_MS = 500;

export async function runCampaign(stack: Stack, rng: Rng, plan: Plan): Promise<void> {
  const gateways = await stack.startGateways(rng.fork("gateways").shuffle([1, 2, 3]).slice(0, 2));
  await runRounds(stack, gateways, rng, plan).finally(gateways.stop);
  if (plan.learner !== undefined)
    await runLearnerRound(stack, rng.fork("learner"), plan.learner, {
      prefix: `${plan.prefix}learner/`,
    });
  if (plan.flood !== undefined) await runFlood(stack, rng.fork("flood"), plan.flood);
}

/**
 * Two of the three clients and both gateways prefer a learner. One of each may send it reads that
 * are not linearizable. If there is a second learner, the other client and gateway prefer that.
 */
export async function runLearnerRound(
  stack: Stack,
  rng: Rng,
  plan: LearnerPlan,
  { prefix, only }: Pick<Round, "prefix" | "only">,
): Promise<void> {
  const { datacenter } = stack.learner;
  await stack.learner.create();
  const second = (plan.hasSecond && (await stack.learner.createSecond?.())) || datacenter;
  if (second !== datacenter) stack.count("learner: a second one behind a firewall");
  const edge = { readFromLearners: true, keepAlive: true };
  const gateways = await stack.startGateways([datacenter, second], [edge]);
  const clients = [stack.connect(datacenter, edge), stack.connect(second), stack.connect(1)];
  await runRound(stack, rng.fork("round"), {
    prefix,
    only,
    clients,
    holdings: createHoldings(stack),
    lock: `${prefix}lock`,
    keepBackup() {},
    during: () => disturbLearner(stack, rng.fork("faults"), plan, prefix),
    slowdown: LONG_ROUND_SLOWDOWN,
    extraActors: consulActors(gateways, {}),
  }).finally(gateways.stop);
  await Promise.all(clients.map((client) => client.close()));
  await stack.learner.reset?.();
}

async function runRounds(stack: Stack, gateways: Gateways, rng: Rng, plan: Plan): Promise<void> {
  const consulKeys =
    plan.restores > 0
      ? await prepareRestores(stack, gateways, rng.fork("restores"), `${plan.prefix}consul/`)
      : null;
  const holdings = createHoldings(stack);
  const lock = `${plan.prefix}lock`;
  let backup = null as Uint8Array | null;
  for (let round = 0; round <= plan.restores; round++) {
    if (backup !== null) {
      if (round === 1) await consulKeys?.change();
      await restore(stack, { backup, holdings, lock });
      await consulKeys?.afterRestore(plan.expiresSession === true);
    }
    const clients = connectAll(stack);
    const during = async (stop: () => void) => {
      if (round > 0) return stack.runtime.sleep(RESTORED_ROUND_MS);
      const endChanges = stack.startChanges(plan.faultsMs);
      const faults = injectFaults(stack, rng.fork("faults"), {
        ms: plan.faultsMs,
        longPartition: plan.longPartition,
      });
      await injectGatewayFaults(stack, gateways, rng.fork("gateway faults"), faults);
      if (stack.failDatabases !== undefined) await stack.failDatabases();
      stop();
      await endChanges();
    };
    const keepBackup = (taken: Uint8Array) => {
      if (round === 0) backup = taken;
    };
    // With several, one is likely to be waiting at the datacenter that is partitioned.
    const standbys = plan.longPartition && round === 0 ? 4 : 1;
    const prefix = `${plan.prefix}${round}/`;
    const extraActors = { ...plan.extraActors, ...consulActors(gateways, round === 0 ? plan : {}) };
    await runRound(stack, rng.fork(`round ${round}`), {
      prefix,
      clients,
      holdings,
      lock,
      keepBackup,
      during,
      standbys,
      extraActors,
    });
    await Promise.all(clients.map((client) => client.close()));
  }
  if (!plan.outage) return;
  const clients = connectAll(stack);
  const prefix = `${plan.prefix}outage/`;
  const during = () => injectOutage(stack, rng.fork("outage"), prefix);
  const extraActors = { ...plan.extraActors, ...consulActors(gateways, {}) };
  await runRound(stack, rng.fork("outage round"), {
    prefix,
    clients,
    holdings,
    lock,
    keepBackup() {},
    during,
    slowdown: LONG_ROUND_SLOWDOWN,
    extraActors,
  });
  await Promise.all(clients.map((client) => client.close()));
}

/** A client for each datacenter. */
export function connectAll(stack: Stack): Client[] {
  return [1, 2, 3].map((first) => stack.connect(first));
}

export async function runRound(
  stack: Stack,
  rng: Rng,
  {
    prefix,
    clients,
    holdings,
    lock,
    keepBackup,
    during,
    standbys = 1,
    slowdown = 1,
    only,
    extraActors,
  }: Round,
): Promise<void> {
  const states = createStates(stack, `${prefix}${SMALL_PAGES_FOLDER}/`);
  const actors: Record<string, Actor> = {
    history,
    outcomes,
    prefixes,
    bulk,
    watchers,
    leases,
    ...Object.fromEntries(Array.from({ length: standbys }, (_, i) => [`standby${i}`, handovers])),
    contenders: contenders(holdings, lock),
    mixed: queuers(holdings, `${lock}-mixed`, 1),
    // Short holds give many hand-overs within one round.
    busy: queuers(holdings, `${lock}-busy`, 1, {
      routeCallers: 5,
      holdsMs: [0, 20],
      orderedShare: 0.9,
    }),
    semaphore: queuers(holdings, `${lock}-semaphore`, 2),
    registrations,
    broken: brokenLocks(holdings),
    backups: backups(keepBackup, states),
    boundedReads,
    moves,
    undeletes,
    transfers: transfers(states),
    snapshots: snapshots(states),
    caches: caches(states),
    deployments,
    audited,
    ...extraActors,
  };
  const stop = new AbortController();
  const chosen = Object.entries(actors).filter(([name]) => only?.includes(name) ?? true);
  const running = chosen.map(([name, actor]) => {
    const own = rng.fork(name);
    const rest = async (msMax: number) => {
      await stack.runtime.sleep(slowdown * msMax * own.next(), [stop.signal]);
      return !stop.signal.aborted;
    };
    return actor({
      stack,
      rng: own,
      prefix: `${prefix}${name}/`,
      stopped: stop.signal,
      client: () => own.pick(clients),
      rest,
    });
  });
  const [checks] = await Promise.all([
    Promise.all(running),
    during(() => stop.abort()).finally(() => stop.abort()),
  ]);
  await stack.runtime.sleep(DRAIN_MS);
  await Promise.all(checks.map((check) => check(rng.pick(clients))));
}

/**
 * Restores while a client holds the lock. That holder must be notified, and every later one must
 * get a higher token.
 */
async function restore(
  stack: Stack,
  { backup, holdings, lock }: { backup: Uint8Array; holdings: Holdings; lock: string },
): Promise<void> {
  const old = stack.connect(1);
  const startedMs = stack.runtime.nowMs();
  const held = await insist(stack, () => old.elect(lock, "before the restore", { ttlMs: 3_000 }));
  holdings.acquired(lock, held, { startedMs, isBroken: false });
  await stack.restore(backup);
  holdings.recordRestore();
  stack.count("restore");
  const client = stack.connect(1);
  await checkRestored(stack, client, backup);
  if (!(await eventually(stack, () => held.signal.aborted)))
    stack.violation("the holder of a lock was not notified of a restore");
  const first = await insist(stack, () =>
    client.elect(lock, "after the restore", { ttlMs: 3_000 }),
  );
  holdings.acquired(lock, first, { startedMs: stack.runtime.nowMs(), isBroken: false });
  await insist(stack, () => first.lease.revoke());
  await Promise.all([old.close(), client.close()]);
}
