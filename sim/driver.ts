/**
 * Drives membership changes in place of the coordinator workflow, with the workflow's own planner.
 * It can be killed at any step.
 */
import { type ClusterView, viewOf } from "../activities/view.ts";
import { replicaId } from "../protocol/ids.ts";
import { learnIdOf, removeMember, setCoordinator } from "../protocol/members.ts";
import type { Member, Members, ReplicaId } from "../protocol/types.ts";
import { accept } from "../workflows/accept.ts";
import {
  adopt,
  isReachable,
  type NextStep,
  nextStep,
  type Plannable,
  plannedVoters,
  unfinished,
} from "../workflows/plan.ts";
import { initialState } from "../workflows/state.ts";
import type { Process, SimDatacenter } from "./datacenter.ts";
import { verifyNextVoters } from "./invariants/voter-rules.ts";
import type { Rng } from "./random.ts";
import { type Temporal, workerOf } from "./temporal.ts";
import { pause, type World, within } from "./world.ts";

export type Desired = {
  /**
   * The desired members by datacenter number, and whether each votes. It may change at any time.
   */
  readonly wanted: Map<number, { readonly voter: boolean }>;
  /**
   * Whether members are removed by leaving them out of a list, as in `members set`, instead of by
   * `members remove`.
   */
  removesByList?: boolean;
};

export type DriverDeps = {
  readonly world: World;
  readonly temporal: Temporal;
  readonly datacenters: () => readonly SimDatacenter[];
  readonly desired: Desired;
  readonly rng: Rng;
};

/**
 * Stopping a driver leaves its current call running in the process, like an activity whose worker
 * has become unreachable.
 */
export type Driver = { datacenter: SimDatacenter; stopped: boolean; settled: boolean };

const CHANGE_TIMEOUT_MS = 8_000;
const VOTERS_TIMEOUT_MS = 20_000;

export function startDriver(deps: DriverDeps, datacenter: SimDatacenter): Driver {
  const driver: Driver = { datacenter, stopped: false, settled: false };
  void drive(deps, driver);
  return driver;
}

class Stopped extends Error {}

async function drive(deps: DriverDeps, driver: Driver): Promise<void> {
  const { world } = deps;
  while (!driver.stopped && world.violation === null) {
    const process = workerOf(driver.datacenter);
    try {
      if (process !== undefined) await runStep(deps, driver, process);
    } catch (error) {
      world.trace.line([], () => `driver at ${driver.datacenter.number}: ${error}`);
    }
    await pause(world, driver.settled ? 400 : 100);
  }
}

/** One reconciliation step: reads the membership, and moves it one step towards the desired one. */
async function runStep(deps: DriverDeps, driver: Driver, process: Process): Promise<void> {
  const { world, desired, datacenters } = deps;
  const call = async <T>(promise: Promise<T>, ms: number): Promise<T> => {
    const value = await within(world, ms, promise);
    if (driver.stopped || value === null) throw new Stopped("timed out or stopped");
    return value;
  };
  const change = (apply: (members: Members) => Members | null) =>
    call(process.replica.changeMembers(apply, CHANGE_TIMEOUT_MS), CHANGE_TIMEOUT_MS + 1_000);
  const members = await change((current) => {
    // A driver at another datacenter than the current coordinator takes over.
    const self = current.members.find(({ peerUrl }) => peerUrl === driver.datacenter.url);
    return self === undefined || self.id === current.coordinator
      ? null
      : setCoordinator(current, self.id);
  });
  const view = await call(viewOf(process.replica, members), 2_000);
  driver.settled = false;
  const state = plannable(deps, driver, view);
  const steps = unfinished(state).map((desiredId) => ({
    step: nextStep(state, desiredId),
    entry: state.desired.wanted.find(({ ticket }) => ticket === desiredId),
  }));
  const membersAt = (kind: NextStep["kind"]) =>
    members.members.filter(({ id }) =>
      steps.some(({ step }) => step?.kind === kind && "id" in step && step.id === id),
    );
  const idsAt = (kind: NextStep["kind"]) => membersAt(kind).map(({ id }) => id);
  const datacenterAt = (peerUrl?: string) => datacenters().find(({ url }) => url === peerUrl);

  for (const { step, entry } of steps) {
    const datacenter = datacenterAt(entry?.peerUrl);
    if (
      step?.kind !== "check" ||
      entry === undefined ||
      datacenter === undefined ||
      datacenter.lost
    )
      continue;
    const { incarnation, replica } = await call(process.replica.healthCheck(datacenter.url), 3_000);
    if (replica !== 0) throw new Stopped(`${datacenter.url} is replica ${replica} already`);
    return void (await change((current) => admit(current, datacenter, incarnation, entry.voter)));
  }
  const [leaving] = idsAt("markLeaving");
  if (leaving !== undefined)
    return void (await change((current) => update(current, leaving, { leaving: true })));
  for (const { step, entry } of steps) {
    const id = entry?.id ?? null;
    if (step?.kind === "update" && id !== null)
      return void (await change((current) => update(current, id, { voter: step.voter })));
    if (step?.kind !== "handOver" || step.to === null || !isReachable(view, step.to)) continue;
    driver.datacenter =
      datacenterAt(members.members.find((member) => member.id === step.to)?.peerUrl) ??
      driver.datacenter;
    return;
  }

  // Chosen before the next await, during which the desired members may change. A rival driver may
  // have left a removed replica its vote.
  const planned = plannedVoters(state, idsAt("promote"), idsAt("demote")) ?? view.voters;
  const next = planned.map(replicaId).filter((id) => !members.removed.includes(id));
  const roles = new Map(datacenters().map(({ url, number }) => [url, desired.wanted.get(number)]));
  verifyNextVoters(world, view, roles, next);
  const learners = membersAt("learn");
  for (const member of learners) {
    const sources = deps.rng.shuffle(view.voters.map(replicaId));
    await call(
      process.replica.requestLearning({
        id: member.id,
        url: member.peerUrl,
        learnId: learnIdOf(member),
        sources,
      }),
      11_000,
    );
  }
  if (next.length > 0 && JSON.stringify(next) !== JSON.stringify(view.voters))
    return void (await call(
      process.replica.changeVoters(next, { timeoutMs: VOTERS_TIMEOUT_MS }),
      VOTERS_TIMEOUT_MS + 1_000,
    ));
  if (learners.length > 0) return;
  const [gone] = idsAt("drop");
  if (gone !== undefined) {
    return void (await change((current) => {
      const removal = removeMember(current, gone);
      return removal.kind === "ok" ? removal.members : null;
    }));
  }
  driver.settled = steps.length === 0;
}

/**
 * The state of a coordinator that has adopted the members, and has then accepted the requests for
 * the desired ones.
 */
function plannable(
  { desired: { wanted, removesByList }, datacenters, temporal }: DriverDeps,
  driver: Driver,
  view: ClusterView,
): Plannable {
  const replicas = datacenters()
    .filter(({ number }) => wanted.has(number))
    .map(({ number, url, apiUrl }) => ({
      name: `dc-${number}`,
      peerUrl: url,
      apiUrl,
      ...wanted.get(number),
    }));
  let desired = adopt(initialState().desired, view, 0);
  const unwanted = desired.wanted.filter(
    ({ name }) => !replicas.some((replica) => replica.name === name),
  );
  // The removal of the last voter is refused.
  if (
    removesByList !== true &&
    desired.wanted.some((entry) => entry.voter && !unwanted.includes(entry))
  )
    for (const { id } of unwanted)
      ({ desired } = accept(desired, view, 0, "removeReplica", { id }));
  ({ desired } = accept(desired, view, 0, "setReplicas", { replicas }));
  const learned = view.members.members.filter((member) =>
    temporal.hasLearned(driver.datacenter, member.id, learnIdOf(member)),
  );
  return {
    desired,
    view,
    learned: Object.fromEntries(learned.map((member) => [member.id, learnIdOf(member)])),
  };
}

function admit(
  members: Members,
  datacenter: SimDatacenter,
  incarnation: string,
  voter: boolean,
): Members | null {
  if (members.members.some(({ peerUrl }) => peerUrl === datacenter.url)) return null;
  const member: Member = {
    id: members.nextId,
    name: `dc-${datacenter.number}`,
    peerUrl: datacenter.url,
    apiUrl: datacenter.apiUrl,
    voter,
    incarnation,
    leaving: false,
  };
  return {
    ...members,
    nextId: (members.nextId + 1) as ReplicaId,
    members: [...members.members, member],
  };
}

function update(members: Members, id: number, change: Partial<Member>): Members | null {
  if (!members.members.some((member) => member.id === id)) return null;
  return {
    ...members,
    members: members.members.map((member) =>
      member.id === id ? { ...member, ...change } : member,
    ),
  };
}
