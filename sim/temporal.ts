/**
 * A minimal model of each datacenter's Temporal: the replica workflow, and the status reports that
 * the coordinator receives.
 */
import type { Workflows } from "../proposals/ports.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { ReplicaId } from "../protocol/types.ts";
import { type Process, running, type SimDatacenter } from "./datacenter.ts";
import { pause, type World, within } from "./world.ts";

type Learning = {
  readonly learnId: string;
  readonly sources: readonly ReplicaId[];
  requests: number;
  joined: boolean;
};
type Memory = { learning: Learning | null; readonly learned: Map<ReplicaId, string> };

export type Temporal = {
  /** While this is set, no signal reaches a workflow. */
  isDown: boolean;
  workflows(datacenter: SimDatacenter): Workflows;
  /**
   * Whether the coordinator at this datacenter was notified that the replica finished learning
   * under this id.
   */
  hasLearned(datacenter: SimDatacenter, id: ReplicaId, learnId: string): boolean;
};

/** As in activities/learning.ts and workflows/replica.ts, with shorter timeouts. */
const ATTEMPTS_PER_SOURCE = 3;
const BACKOFF_MS = 250;
const LAG_MAX = 100;
/**
 * Activity heartbeats skip pages, so a retry resumes from an older cursor than the failed attempt
 * had reached.
 */
const HEARTBEAT_PAGES = 4;
const HEARTBEAT_TIMEOUT_MS = 12_000;
const ACTIVITY_TIMEOUT_MS = 600_000;

export function createTemporal(world: World): Temporal {
  const memories = new Map<number, Memory>();
  const memoryOf = (datacenter: SimDatacenter): Memory => {
    if (temporal.isDown) throw new EpoxyError("notReady", "Temporal is unreachable");
    let memory = memories.get(datacenter.number);
    if (memory === undefined) {
      memory = { learning: null, learned: new Map() };
      memories.set(datacenter.number, memory);
    }
    return memory;
  };
  const temporal: Temporal = {
    isDown: false,
    hasLearned: (datacenter, id, learnId) => memoryOf(datacenter).learned.get(id) === learnId,
    workflows: (datacenter) => ({
      async beginLearning({ learnId, sources }) {
        const memory = memoryOf(datacenter);
        if (memory.learning?.learnId === learnId) {
          // A repeated request: its sender has missed the report that learning is done.
          memory.learning.requests++;
          if (memory.learning.joined) void reportJoined(world, datacenter, memory.learning);
          return;
        }
        memory.learning = { learnId, sources, requests: 0, joined: false };
        void learn(world, datacenter, memory.learning, () => memory.learning);
      },
      async abortLearning({ learnId }) {
        const memory = memoryOf(datacenter);
        if (memory.learning?.learnId === learnId && !memory.learning.joined) memory.learning = null;
      },
      async replicaStatusChanged({ id, learnId }) {
        memoryOf(datacenter).learned.set(id, learnId);
      },
      async coordinatorUpdate() {
        throw new EpoxyError(
          "coordinatorUnreachable",
          "the simulator changes the membership without Temporal",
        );
      },
    }),
  };
  return temporal;
}

/** The process that runs activities: the datacenter's worker if it has one, or else a server. */
export function workerOf(datacenter: SimDatacenter): Process | undefined {
  return running(datacenter, "worker")[0] ?? running(datacenter)[0];
}

async function learn(
  world: World,
  datacenter: SimDatacenter,
  learning: Learning,
  current: () => Learning | null,
): Promise<void> {
  let at = 0;
  let cursor = "";
  let failures = 0;
  let heartbeat = "";
  let pages = 0;
  while (current() === learning && !datacenter.lost && world.violation === null) {
    const source = learning.sources[at % learning.sources.length] as ReplicaId;
    const page = await attempt(world, datacenter, (process) =>
      process.replica.learnPage({ source, cursor }),
    );
    if (page?.done === true) break;
    if (page !== null) {
      cursor = page.cursor;
      failures = 0;
      if (heartbeat === "" || cursor === "" || ++pages % HEARTBEAT_PAGES === 0) heartbeat = cursor;
      continue;
    }
    failures++;
    cursor = heartbeat;
    // A snapshot transfer can resume only at the same source.
    if (failures % ATTEMPTS_PER_SOURCE === 0) {
      at = at + 1;
      cursor = "";
      heartbeat = "";
    }
    await pause(world, BACKOFF_MS);
  }
  while (current() === learning && !datacenter.lost && world.violation === null) {
    const lag = await attempt(world, datacenter, (process) => process.replica.lag());
    if (lag !== null && lag <= LAG_MAX) break;
    await pause(world, BACKOFF_MS);
  }
  await reportJoined(world, datacenter, learning);
}

async function reportJoined(
  world: World,
  datacenter: SimDatacenter,
  learning: Learning,
): Promise<void> {
  for (
    let requests = -1;
    requests !== learning.requests && !datacenter.lost && world.violation === null;
  ) {
    requests = learning.requests;
    const reported = await attempt(world, datacenter, async (process) => {
      await process.replica.reportStatus({ learnId: learning.learnId });
      return true;
    });
    if (reported === null) {
      requests = -1;
      await pause(world, BACKOFF_MS);
    }
  }
  learning.joined = true;
}

/** Runs one activity in the datacenter. Returns null if it failed or its process crashed. */
async function attempt<T>(
  world: World,
  datacenter: SimDatacenter,
  run: (process: Process) => Promise<T>,
): Promise<T | null> {
  const process = workerOf(datacenter);
  if (process === undefined) return null;
  try {
    const activity = run(process);
    for (let ms = HEARTBEAT_TIMEOUT_MS; ; ms += HEARTBEAT_TIMEOUT_MS) {
      const result = await within(world, HEARTBEAT_TIMEOUT_MS, activity);
      if (result !== null || !process.alive || ms >= ACTIVITY_TIMEOUT_MS) return result;
    }
  } catch (error) {
    world.trace.line([], () => `${process.name} activity failed: ${error}`);
    return null;
  }
}
