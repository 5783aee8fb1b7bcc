/**
 * Tracks how long committed instances have waited to execute, and why, for metrics and
 * `epoxy doctor`. The sweep or a failed transaction adds an instance, and it is dropped lazily once
 * it is executed. Nothing here affects the protocol.
 */

import { instanceName } from "../../protocol/ids.ts";
import type { InstanceId } from "../../protocol/types.ts";
import type { UnexecutedInstance } from "../api.ts";
import type { Ports } from "../ports.ts";
import type { Blocked } from "./blocked.ts";
import type { ExecutedSet } from "./executed-set.ts";
import type { Identity } from "./identity-cache.ts";
import { about } from "./log-subject.ts";

/** Shorter failures, such as a restart of the database, are not logged. */
const LOG_AFTER_MS = 10_000;

export type Unexecuted = {
  /** @param ids instances that are known to be committed, here or at a peer */
  recordCommitted(ids: readonly InstanceId[]): void;
  /**
   * A commit and its execution share a transaction. If that fails, the store has no trace of the
   * commit, so it is remembered here.
   */
  recordFailure(ids: readonly InstanceId[], error: unknown): void;
  oldest(): UnexecutedInstance | null;
};

type Dependencies = Pick<Ports, "clock" | "log"> & {
  readonly identity: Identity;
  readonly executed: ExecutedSet;
  readonly blocked: Blocked;
  readonly isExecuting: () => boolean;
};

/** `failure` is the error of the last transaction that failed to commit or execute the instance. */
type Waiting = { readonly firstSeenMs: number; failure: string | null };

export function createUnexecuted({
  clock,
  log,
  identity,
  executed,
  blocked,
  isExecuting,
}: Dependencies): Unexecuted {
  /** In insertion order, so the oldest is first. */
  const waiting = new Map<InstanceId, Waiting>();
  let logged: InstanceId | null = null;

  function add(ids: readonly InstanceId[]): void {
    const firstSeenMs = clock.monotonicMs();
    for (const id of ids)
      if (!waiting.has(id) && !executed.has(id)) waiting.set(id, { firstSeenMs, failure: null });
  }

  function oldest(): UnexecutedInstance | null {
    // Nothing executes during a snapshot transfer.
    if (!isExecuting()) return null;
    for (const [id, { firstSeenMs, failure }] of waiting) {
      if (!executed.has(id))
        return { id, sinceMs: clock.monotonicMs() - firstSeenMs, cause: causeOf(id, failure) };
      // A worker runs no sweep that would remove it.
      waiting.delete(id);
    }
    return null;
  }

  function causeOf(id: InstanceId, failure: string | null): string | null {
    const blocker = blocked.by.get(id);
    // An instance without a committed record here is its own blocker.
    if (blocker !== undefined && blocker !== id) {
      const itsFailure = waiting.get(blocker)?.failure ?? null;
      return `it depends on instance ${instanceName(blocker)}, which is not committed here${itsFailure === null ? "" : `: ${itsFailure}`}`;
    }
    const epoch = blocked.later.get(id) ?? 0;
    return epoch > (identity.replica?.epoch ?? 0)
      ? `it belongs to epoch ${epoch}, which this datacenter has not activated`
      : failure;
  }

  return {
    recordCommitted(ids) {
      for (const id of waiting.keys()) if (executed.has(id)) waiting.delete(id);
      add(ids);
    },
    recordFailure(ids, error) {
      add(ids);
      for (const id of ids) {
        const entry = waiting.get(id);
        if (entry !== undefined)
          entry.failure = error instanceof Error ? error.message : String(error);
      }
      const first = oldest();
      if (first === null || first.sinceMs < LOG_AFTER_MS || first.id === logged) return;
      logged = first.id;
      about(log, { instance: first.id }).warn(
        { error: first.cause },
        "a committed instance cannot be executed; it is retried",
      );
    },
    oldest,
  };
}
