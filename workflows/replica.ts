/**
 * The replica workflow, one for each datacenter. At the coordinator's request, it transfers a
 * snapshot from a peer, catches up, and reports back. It runs until its replica is removed, when a
 * server terminates it.
 */
import {
  allHandlersFinished,
  CancellationScope,
  condition,
  isCancellation,
  makeContinueAsNewFunc,
  patched,
  setCurrentDetails,
  setHandler,
  upsertSearchAttributes,
  workflowInfo,
} from "@temporalio/workflow";
import type { TransferPosition } from "../activities/learning.ts";
import { OPTIONS, retryUntilDone, type StepFailure, StepRefused } from "./calls.ts";
import { refuseCopy } from "./copies.ts";
import { replicaDetails } from "./details.ts";
import * as messages from "./messages.ts";
import { isShaped } from "./shape.ts";

/**
 * How long one transfer activity runs. Each adds six events to the history, so a transfer of a day
 * adds about nine thousand.
 */
const CHUNK_MS = 60_000;
/** A replica that is at most this many instances behind catches up while the epoch changes. */
const LAG_MAX = 100;

type Learning = {
  readonly input: messages.ReplicaInput;
  readonly timing: messages.Timing;
  request: messages.BeginLearning | null;
  position: TransferPosition | null;
  /** The snapshot is complete, and the replica only has to catch up. */
  copyDone: boolean;
  progress: messages.LearnProgress;
  config: unknown;
  scope: CancellationScope | null;
  /** Counts the signals that change the work. */
  wake: number;
  /** Counts every request to learn, including repeated ones. */
  requestCount: number;
};

const IDLE: messages.LearnProgress = {
  stage: "idle",
  learnId: null,
  copied: 0,
  source: null,
  cursor: "",
  ratePerSecond: null,
  lag: null,
  error: null,
};

export async function replica(input: messages.ReplicaInput): Promise<void> {
  const { state } = input;
  refuseCopy(
    messages.replicaWorkflowId(input.cluster, input.id),
    state !== undefined && workflowInfo().continuedFromExecutionRunId === undefined,
  );
  const position = state === undefined ? null : positionOf(state.progress);
  const l: Learning = {
    input,
    timing: { ...messages.TIMING, ...input.timing },
    request: state?.request ?? null,
    position,
    copyDone: state?.copyDone ?? false,
    progress: state?.progress ?? IDLE,
    config: state?.config ?? null,
    scope: null,
    wake: 0,
    requestCount: 0,
  };
  handle(l);
  upsertSearchAttributes([{ key: messages.searchAttributes.datacenter, value: String(input.id) }]);
  show(l, {});
  for (;;) {
    const seen = l.wake;
    if (l.request !== null && l.progress.stage !== "joined") await learnInScope(l, l.request);
    if (l.wake === seen && historyIsLong(l)) break;
    await condition(() => l.wake !== seen || (l.request !== null && l.progress.stage !== "joined"));
    if (historyIsLong(l)) break;
  }
  await condition(allHandlersFinished);
  const carried: messages.ReplicaWorkflowState = {
    schema: 1,
    request: l.request,
    copyDone: l.copyDone,
    progress: l.progress,
    config: l.config,
  };
  await makeContinueAsNewFunc<typeof replica>({ workflowTaskTimeout: messages.STEP_MS })({
    ...input,
    state: carried,
  });
}

/**
 * Only this function reads the history's length, and only after a wake: see
 * CONTRIBUTING.md, "Workflow code".
 */
function historyIsLong(l: Learning): boolean {
  const { historyLength, continueAsNewSuggested } = workflowInfo();
  return continueAsNewSuggested || historyLength > l.timing.historyEventsMax;
}

class HistoryTooLong extends Error {}

/**
 * Called between two rounds of retries. Requests keep arriving while a step fails, and Temporal
 * limits the signals of one run.
 */
function onRoundFailed(l: Learning, { message }: StepFailure): void {
  show(l, { error: message });
  if (historyIsLong(l) && patched("continue-as-new-while-retrying")) throw new HistoryTooLong();
}

function handle(l: Learning): void {
  const begin = (request: messages.BeginLearning) => {
    if (!isShaped(request, { learnId: ["string"] }) || !Array.isArray(request.sources)) return;
    const same = l.request?.learnId === request.learnId;
    // A repeated request means that the coordinator did not get the report. So the replica reports
    // again once it is done.
    l.requestCount += 1;
    l.request = request;
    if (same && l.progress.stage !== "joined") return;
    l.wake += 1;
    if (same) return show(l, { stage: "reporting" });
    l.scope?.cancel();
    l.position = null;
    l.copyDone = false;
    show(l, { ...IDLE, stage: "learning", learnId: request.learnId });
  };
  const abort = (message: { readonly learnId: string }) => {
    const isMeant =
      isShaped(message, { learnId: ["string"] }) && l.request?.learnId === message.learnId;
    if (!isMeant || l.progress.stage === "joined") return;
    l.wake += 1;
    l.request = null;
    l.scope?.cancel();
    l.position = null;
    l.copyDone = false;
    show(l, IDLE);
  };
  const changed = (message: { readonly config: unknown }) => {
    if (isShaped(message, {})) l.config = message.config;
  };
  setHandler(messages.beginLearning, begin, {
    description:
      "Transfer a snapshot from these sources. The same learnId again only repeats the report",
  });
  setHandler(messages.abortLearning, abort, { description: "Stop learning" });
  setHandler(messages.configChanged, changed, {
    description: "The newest configuration, only to be shown",
  });
  setHandler(messages.progress, () => l.progress, {
    description:
      "Progress of the snapshot transfer: stage, records received, source, cursor, rate, lag",
  });
}

async function learnInScope(l: Learning, request: messages.BeginLearning): Promise<void> {
  const scope = new CancellationScope();
  l.scope = scope;
  try {
    await scope.run(() => learn(l, request, scope));
  } catch (error) {
    if (error instanceof StepRefused) {
      show(l, { error: error.message });
      const seen = l.wake;
      await condition(() => l.wake !== seen, l.timing.failedHoldMs, {
        summary: "wait before retrying a refused step",
      });
    } else if (!isCancellation(error) && !(error instanceof HistoryTooLong)) throw error;
  } finally {
    l.scope = null;
  }
}

async function learn(
  l: Learning,
  { learnId, sources }: messages.BeginLearning,
  scope: CancellationScope,
): Promise<void> {
  const onError = (failure: StepFailure) => onRoundFailed(l, failure);
  if (l.progress.stage !== "reporting") {
    if (!l.copyDone) l.copyDone = await transferSnapshot(l, learnId, sources, scope);
    if (!l.copyDone) return;
    for (;;) {
      const summary = `catch up until at most ${LAG_MAX} log entries behind`;
      const { lag, reached } = await retryUntilDone({
        timing: l.timing,
        options: OPTIONS.snapshot,
        summary,
        run: (a) => a.waitForLag({ lagMax: LAG_MAX, patienceMs: CHUNK_MS }),
        onError,
      });
      if (scope.consideredCancelled) return;
      show(l, { lag, error: null });
      if (reached) break;
      if (historyIsLong(l)) return;
    }
    show(l, { stage: "reporting" });
  }
  for (let requestCount = -1; requestCount !== l.requestCount; ) {
    requestCount = l.requestCount;
    const summary = "report to the coordinator that the snapshot is complete";
    await retryUntilDone({
      timing: l.timing,
      options: OPTIONS.notify,
      summary,
      run: (a) => a.reportStatus({ learnId }),
      onError,
    });
  }
  show(l, { stage: "joined", error: null });
}

/**
 * Transfers the snapshot in chunks. False if the run has to end first, or the transfer was
 * cancelled.
 */
async function transferSnapshot(
  l: Learning,
  learnId: string,
  sources: readonly number[],
  scope: CancellationScope,
): Promise<boolean> {
  const onError = (failure: StepFailure) => onRoundFailed(l, failure);
  for (;;) {
    const from = l.position;
    const summary =
      from === null
        ? "start the snapshot transfer"
        : `continue the snapshot transfer after ${from.copied} records`;
    const result = await retryUntilDone({
      timing: l.timing,
      options: OPTIONS.snapshot,
      summary,
      // The newest list of sources counts, because those of the first request may be gone for good.
      run: (a) =>
        a.learn({ learnId, sources: l.request?.sources ?? sources, from, chunkMs: CHUNK_MS }),
      onError,
    });
    // The activity returns its result even if it was cancelled. Nothing needs the result then.
    if (scope.consideredCancelled) return false;
    const { source, cursor, copied, tookMs, done, problem } = result;
    const ratePerSecond =
      tookMs === 0
        ? null
        : Math.round(((copied - (from?.source === source ? from.copied : 0)) * 1000) / tookMs);
    l.position = { source, cursor, copied };
    show(l, {
      stage: "learning",
      learnId,
      copied,
      source,
      cursor,
      ratePerSecond: problem === undefined ? ratePerSecond : null,
      error: problem ?? null,
      ...(problem === undefined ? {} : { isRestarted: true }),
    });
    if (done) return true;
    if (historyIsLong(l)) return false;
  }
}

function positionOf({ source, cursor, copied }: messages.LearnProgress): TransferPosition | null {
  return source === null ? null : { source, cursor, copied };
}

function show(l: Learning, change: Partial<messages.LearnProgress>): void {
  const { isRestarted: _, ...withoutMark } = l.progress;
  // The mark belongs to the error, and ends with it.
  l.progress = { ...(change.error === undefined ? l.progress : withoutMark), ...change };
  setCurrentDetails(replicaDetails(l.input.id, l.progress));
}
