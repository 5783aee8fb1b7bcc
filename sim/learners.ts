/**
 * Learners with readers of their own (RECONFIGURE 3d). While these read, a learner is promoted or
 * removed, or resyncs after an outage.
 */
import { isReceivingSnapshot } from "../protocol/chain.ts";
import { type Clients, drawKey, drawList, type Workload } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import { running, type SimDatacenter } from "./datacenter.ts";
import { hold } from "./faults.ts";
import type { ClientRequest } from "./history.ts";
import type { Rng } from "./random.ts";
import { pause, violate, type World } from "./world.ts";

const FATES = ["stays", "promoted", "removed"] as const;
/** What happens to a learner, and how long after the workload has begun. */
export type LearnerPlan = { readonly fate: (typeof FATES)[number]; readonly afterMs: number };
export type Learner = LearnerPlan & { readonly datacenter: SimDatacenter };

type Dependencies = { readonly world: World; readonly cluster: Cluster };
type ReaderDependencies = Dependencies & { readonly clients: Clients; readonly workload: Workload };

const FIRST_CLIENT = 3_000;
const JOIN_MS_MAX = 30_000;
const REST_MS_MAX = 200;
/** Shorter than `quorumLostMs`, so that the learner goes on admitting reads. */
const UNAWARE_MS_MAX = 2_500;

export function drawLearners(rng: Rng, workMs: number): LearnerPlan[] {
  return Array.from({ length: rng.between(1, 2) }, () => ({
    fate: rng.pick(FATES),
    afterMs: rng.next() * workMs,
  }));
}

/** Resolves once the learners have their snapshots. */
export async function addLearners(
  { world, cluster }: Dependencies,
  plans: readonly LearnerPlan[],
): Promise<Learner[]> {
  const learners = plans.map((plan) => ({ ...plan, datacenter: cluster.addDatacenter() }));
  for (const { datacenter } of learners)
    cluster.desired.wanted.set(datacenter.number, { voter: false });
  const endMs = world.schedule.nowMs() + JOIN_MS_MAX;
  while (world.violation === null && !learners.every(({ datacenter }) => isLearner(datacenter))) {
    if (world.schedule.nowMs() > endMs) violate(world, "I19", "a learner did not join");
    await pause(world, 100);
  }
  return learners;
}

/** @returns a function that stops the readers, and cancels the fates that are still to come */
export function startLearners(deps: ReaderDependencies, learners: readonly Learner[]): () => void {
  const { world } = deps;
  let isStopped = false;
  async function run({ datacenter, fate, afterMs }: Learner): Promise<void> {
    const rng = world.rng.fork(`learner ${datacenter.number}`);
    world.schedule.after(afterMs, () => void (isStopped || meetFate(deps, rng, datacenter, fate)));
    let hasResynced = false;
    while (!isStopped && world.violation === null) {
      const phase = phaseOf(deps, datacenter, hasResynced);
      hasResynced ||= phase === "during a resync";
      // Not awaited, so that a read that waits for a quorum does not hide the next phase.
      if (phase !== null) void readOnce(deps, rng, datacenter, phase);
      await pause(world, 1 + rng.next() * REST_MS_MAX);
    }
  }
  for (const learner of learners) void run(learner);
  return () => {
    isStopped = true;
  };
}

function isLearner(datacenter: SimDatacenter): boolean {
  return running(datacenter).some(({ replica }) => replica.isLearner());
}

function meetFate(
  deps: Dependencies,
  rng: Rng,
  datacenter: SimDatacenter,
  fate: Learner["fate"],
): void {
  const { wanted } = deps.cluster.desired;
  // The other membership changes may have come first.
  if (fate === "stays" || datacenter.lost || wanted.get(datacenter.number)?.voter !== false) return;
  deps.world.trace.line([], () => `learner ${datacenter.number} is ${fate}`);
  if (fate === "promoted") wanted.set(datacenter.number, { voter: true });
  else wanted.delete(datacenter.number);
  // It may then miss its removal, and the writes before it (PROPOSAL 60a).
  if (fate === "removed" && rng.chance(0.5)) hold(deps, datacenter, rng.next() * UNAWARE_MS_MAX);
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
