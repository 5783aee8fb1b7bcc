/**
 * The activities of a snapshot transfer. Pages go directly from replica to replica, never through
 * Temporal.
 */
import { Context } from "@temporalio/activity";
import { PeerUnreachable } from "../proposals/ports.ts";
import { EpoxyError, ERRORS } from "../protocol/errors.ts";
import { replicaId } from "../protocol/ids.ts";
import type { ActivityDeps } from "./deps.ts";
import { activity, refused, sleep } from "./failures.ts";
import { type Planned, registerCurrentStorage } from "./membership.ts";

/**
 * How long a source may fail before the transfer restarts from another one. It grows with the
 * records received, since starting over costs about as much as waiting for the source to restart.
 * It is a time rather than a number of attempts, because each attempt at an unresponsive source
 * takes ten seconds.
 */
const SOURCE_TIMEOUT_MS = { least: 2_000, most: 60_000, perRecord: 0.1 };
const RETRY_MS = 1_000;
const LAG_EVERY_MS = 250;

/** The progress of a snapshot transfer. A `cursor` is valid only together with its `source`. */
export type TransferPosition = {
  readonly source: number;
  readonly cursor: string;
  readonly copied: number;
};
export type TransferResult = TransferPosition & {
  readonly done: boolean;
  readonly tookMs: number;
  /** Why the transfer restarts from the beginning, as a message. Absent if it does not. */
  readonly problem?: string;
};
type TransferInput = {
  readonly learnId: string;
  readonly sources: readonly number[];
  readonly from: TransferPosition | null;
  readonly chunkMs: number;
};

export function createLearningActivities(deps: ActivityDeps) {
  const { replica, failpoint } = deps;
  return {
    /**
     * Gives the joining replica its identity, and starts the snapshot transfer in its own Temporal.
     * Idempotent by learnId.
     */
    async beginLearning({
      seen,
      ...input
    }: Planned & {
      readonly id: number;
      readonly url: string;
      readonly learnId: string;
      readonly sources: readonly number[];
    }): Promise<void> {
      return activity(async () => {
        const request = {
          ...input,
          id: replicaId(input.id),
          sources: input.sources.map(replicaId),
        };
        try {
          await registerCurrentStorage(replica, { ...request, seen });
        } catch (error) {
          if (error instanceof PeerUnreachable && (await replica.reportLearned(request))) return;
          throw error;
        }
        failpoint?.("asked to learn");
        await replica.requestLearning(request);
      });
    },

    async abortLearning(input: { readonly id: number; readonly learnId: string }): Promise<void> {
      return activity(() => replica.cancelLearning({ ...input, id: replicaId(input.id) }));
    },

    /**
     * Transfers pages for `chunkMs`. After a crash, the next worker continues from the last
     * heartbeat. Storing a page is idempotent.
     */
    async learn(input: TransferInput): Promise<TransferResult> {
      return activity((heartbeat) => transferPages(deps, input, heartbeat));
    },

    /**
     * Waits until this replica is at most `lagMax` instances behind, but at most for `patienceMs`.
     */
    async waitForLag(input: {
      readonly lagMax: number;
      readonly patienceMs: number;
    }): Promise<{ readonly reached: boolean; readonly lag: number }> {
      return activity(async (heartbeat) => {
        const startedMs = performance.now();
        for (;;) {
          const lag = await replica.lag();
          heartbeat({ lag });
          if (lag <= input.lagMax) return { reached: true, lag };
          if (msSince(startedMs) >= input.patienceMs) return { reached: false, lag };
          await sleep(LAG_EVERY_MS);
        }
      });
    },

    /**
     * Reports to the coordinator's datacenter that this replica has caught up. Idempotent by
     * learnId.
     */
    async reportStatus(input: { readonly learnId: string }): Promise<void> {
      failpoint?.("learned, not reported");
      return activity(() => replica.reportStatus(input));
    },
  };
}

async function transferPages(
  { replica, failpoint }: ActivityDeps,
  input: TransferInput,
  heartbeat: (at: TransferPosition) => void,
): Promise<TransferResult> {
  const context = Context.current();
  const [first] = input.sources;
  if (first === undefined) throw refused("there is no other voter to transfer a snapshot from");
  const startedMs = performance.now();
  const resumed = context.info.heartbeatDetails as TransferPosition | undefined;
  let at: TransferPosition = resumed ?? input.from ?? { source: first, cursor: "", copied: 0 };
  let failed = 0;
  let failingSinceMs: number | null = null;
  for (;;) {
    heartbeat(at);
    context.cancellationSignal.throwIfAborted();
    try {
      failpoint?.("a page is asked for");
      const page = await replica.learnPage({
        source: replicaId(at.source),
        cursor: at.cursor,
      });
      at = { source: at.source, cursor: page.cursor, copied: at.copied + page.copied };
      failed = 0;
      failingSinceMs = null;
      if (page.problem !== undefined) {
        await sleep(RETRY_MS);
        at = { source: following(input.sources, at.source), cursor: "", copied: 0 };
        heartbeat(at);
        return { ...at, done: false, tookMs: msSince(startedMs), problem: page.problem };
      }
      const tookMs = msSince(startedMs);
      if (page.done || tookMs >= input.chunkMs) {
        heartbeat(at);
        return { ...at, done: page.done, tookMs };
      }
    } catch (error) {
      // The source may have trimmed the changes that this transfer needs. That is retried
      // too, until a new transfer starts.
      if (
        !(
          error instanceof PeerUnreachable ||
          (error instanceof EpoxyError && ERRORS[error.code].retryable)
        )
      )
        throw error;
      failingSinceMs ??= performance.now();
      if (msSince(failingSinceMs) >= sourceTimeoutMs(at.copied)) {
        failed += 1;
        failingSinceMs = null;
        at = { source: following(input.sources, at.source), cursor: "", copied: 0 };
        heartbeat(at);
      }
      if (failed >= input.sources.length)
        throw new PeerUnreachable(
          `the snapshot could not be transferred from any of replicas ${input.sources.join(", ")}: ${error.message}`,
          {
            cause: error,
          },
        );
      await sleep(RETRY_MS);
    }
  }
}

function sourceTimeoutMs(records: number): number {
  return Math.min(
    SOURCE_TIMEOUT_MS.most,
    SOURCE_TIMEOUT_MS.least + SOURCE_TIMEOUT_MS.perRecord * records,
  );
}

function msSince(startedMs: number): number {
  return Math.round(performance.now() - startedMs);
}

function following(sources: readonly number[], current: number): number {
  return sources[(sources.indexOf(current) + 1) % sources.length] ?? current;
}
