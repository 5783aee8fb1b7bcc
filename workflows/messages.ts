/**
 * Names and types of the updates, signals and queries of the workflows. The server imports this
 * file too, so it imports no workflow.
 */
import { defineQuery, defineSignal, defineUpdate } from "@temporalio/workflow";
import type { StageCode } from "../protocol/codes.ts";
import type { Accepted, CoordinatorState, Generations, HistoryEntry, Waiting } from "./state.ts";

export { searchAttributes } from "./search-attributes.ts";
export type { Accepted, Generations, HistoryEntry };

/** A datacenter as an operator describes it. `voter` defaults to true. */
export type JoiningReplica = {
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  readonly voter?: boolean;
};
export type AddReplica = JoiningReplica;
export type RemoveReplica = { readonly id: number };
export type ReplaceReplica = { readonly id: number; readonly by: JoiningReplica };
/**
 * The whole desired set. An entry without an id means the member of that name, or a new replica if
 * there is none.
 */
export type SetReplicas = {
  readonly replicas: readonly (JoiningReplica & { readonly id?: number })[];
  readonly expectedGeneration?: number;
};
export type UpdateReplica = {
  readonly id: number;
  readonly peerUrl?: string;
  readonly apiUrl?: string;
};
export type CancelReconfiguration = { readonly generation?: number };
export type AwaitSettled = { readonly generation: number; readonly ms: number };
export type ReplicaStatusChanged = {
  readonly id: number;
  readonly status: string;
  readonly epoch: number;
  readonly learnId?: string;
};

/**
 * Changes of the desired set. Each is an update, which is validated and responds at once, and a
 * signal of the same name, whose refusal the details show.
 */
export type Changes = {
  readonly addReplica: AddReplica;
  readonly removeReplica: RemoveReplica;
  readonly replaceReplica: ReplaceReplica;
  readonly setReplicas: SetReplicas;
  readonly updateReplica: UpdateReplica;
  readonly cancelReconfiguration: CancelReconfiguration;
  /** Sent by the previous coordinator when it hands over. */
  readonly goOnWith: Waiting;
};
export type ChangeName = keyof Changes;

export type Settled = {
  readonly settled: boolean;
  readonly generation: number;
  readonly epoch: number;
};

export type ReconfigurationPhase =
  "checking" | "learning" | "freezing" | "closing" | "draining" | "activating" | "settled";

export type ReplicaProgress = {
  readonly id: number | null;
  readonly name: string;
  readonly stage: string;
  readonly since: number;
  /** How many instances it is behind the voters. null: not known yet. */
  readonly lag: number | null;
  readonly ratePerSecond: number | null;
  readonly error: string | null;
  /** The type of the activity's failure. */
  readonly errorCode: string | null;
};
export type ChangeStep = Pick<ReplicaProgress, "name" | "stage" | "lag" | "error"> & {
  readonly code: StageCode;
};
export type Reconfiguration = {
  readonly generation: number;
  readonly settledGeneration: number;
  readonly phase: ReconfigurationPhase;
  /** When the cluster last became settled, or stopped being settled, in milliseconds since 1970. */
  readonly since: number;
  readonly detail: string;
  /** What `detail` says, for programs. */
  readonly steps: readonly ChangeStep[];
  readonly replicas: readonly ReplicaProgress[];
  /** The generations of which a request was dropped. */
  readonly dropped: readonly Generations[];
};
export type ClusterConfigResponse = {
  readonly clusterId: string;
  readonly epoch: number;
  readonly coordinator: number;
  readonly replicas: readonly {
    readonly id: number;
    readonly name: string;
    readonly status: "learning" | "active" | "leaving";
    readonly peerUrl: string;
    readonly apiUrl: string;
  }[];
};

/**
 * An update, because the client waits for it. It ends after `ms` milliseconds, or when the run
 * ends.
 */
export const awaitSettled = defineUpdate<Settled, [AwaitSettled]>("awaitSettled");
/**
 * A signal, because it can be sent while no worker runs. Sent twice, it has the same effect as
 * once.
 */
export const replicaStatusChanged = defineSignal<[ReplicaStatusChanged]>("replicaStatusChanged");

/**
 * Sent by a server that has newer knowledge than the workflow: another datacenter has the
 * coordinator, or another cluster was restored under this one's name.
 */
export const lookAgain = defineSignal("lookAgain");

export const clusterConfig = defineQuery<ClusterConfigResponse | null>("clusterConfig");
export const reconfiguration = defineQuery<Reconfiguration>("reconfiguration");
export const history = defineQuery<readonly HistoryEntry[]>("history");

export type BeginLearning = {
  readonly learnId: string;
  readonly config?: unknown;
  readonly sources: readonly number[];
};
export type LearnProgress = {
  readonly stage: "idle" | "learning" | "reporting" | "joined";
  readonly learnId: string | null;
  readonly copied: number;
  readonly source: number | null;
  readonly cursor: string;
  readonly ratePerSecond: number | null;
  readonly lag: number | null;
  readonly error: string | null;
  /** Whether `error` says that the snapshot was discarded, and is transferred again. */
  readonly isRestarted?: boolean;
};
/**
 * Signals of a replica's workflow, which the servers of the same datacenter send. They are
 * idempotent by learnId.
 */
export const beginLearning = defineSignal<[BeginLearning]>("beginLearning");
export const abortLearning = defineSignal<[{ readonly learnId: string }]>("abortLearning");
export const configChanged = defineSignal<[{ readonly config: unknown }]>("configChanged");
export const progress = defineQuery<LearnProgress>("progress");

/**
 * The field of a coordinator's memo with the unfinished requests. A memo can be read from Temporal
 * even if no worker of the datacenter runs.
 */
export const waitingMemo = "waiting";

export function coordinatorWorkflowId(cluster: string): string {
  return `epoxy/${cluster}/coordinator`;
}

export function replicaWorkflowId(cluster: string, id: number): string {
  return `epoxy/${cluster}/replica/${id}`;
}

/**
 * Each datacenter has its own task queue, because only its own workers can reach its replica's
 * store.
 */
export function taskQueueName(cluster: string, id: number): string {
  return `epoxy-${cluster}-dc-${id}`;
}

/**
 * The workflow task timeout: Temporal gives a task of a killed worker to another worker after this
 * time. The first task of a new worker replays the whole run. If that took longer, no task would
 * ever end, and every change would be refused.
 */
export const STEP_MS = 10_000;

/**
 * How long workflows wait. Tests use shorter times. A running workflow keeps the times that it was
 * started with.
 */
export type Timing = {
  readonly retryFirstMs: number;
  readonly retryMaxMs: number;
  /** Learners that are ready within this time of each other become voters in one epoch. */
  readonly batchMs: number;
  /** A refused step is tried again after this time, or when the desired set changes. */
  readonly failedHoldMs: number;
  /**
   * How soon the request to a learner is repeated, in case a message was lost. The interval doubles
   * up to pollMaxMs.
   */
  readonly pollFirstMs: number;
  readonly pollMaxMs: number;
  /** How often the coordinator reads the cluster while nothing changes. */
  readonly refreshMs: number;
  /**
   * Continues as new when the history is longer than this and no change is in progress, or in any
   * case when it is twice as long.
   */
  readonly historyEventsMax: number;
  /**
   * A lower limit, for an idle coordinator. A worker that has just started responds only after it
   * has replayed the run, which takes a second for a thousand events.
   */
  readonly idleEventsMax: number;
};
export const TIMING: Timing = {
  retryFirstMs: 500,
  retryMaxMs: 10_000,
  batchMs: 2_000,
  failedHoldMs: 60_000,
  pollFirstMs: 5_000,
  pollMaxMs: 60_000,
  refreshMs: 600_000,
  historyEventsMax: 4_000,
  idleEventsMax: 1_000,
};

export type CoordinatorInput = {
  readonly cluster: string;
  readonly datacenter: number;
  readonly timing?: Partial<Timing>;
  /**
   * The unfinished requests of the previous coordinator, from its memo, if this Temporal has it.
   */
  readonly waiting?: Waiting;
  readonly state?: CoordinatorState;
};
export type ReplicaInput = {
  readonly cluster: string;
  readonly id: number;
  readonly timing?: Partial<Timing>;
  readonly state?: ReplicaWorkflowState;
};
export type ReplicaWorkflowState = {
  readonly schema: 1;
  readonly request: BeginLearning | null;
  readonly copyDone: boolean;
  readonly progress: LearnProgress;
  readonly config: unknown;
};
