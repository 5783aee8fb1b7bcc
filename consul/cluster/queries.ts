/** Blocking queries (spec/CONSUL.md steps 9 and 10). */
import { type FailureLog, logAndReturn } from "../../server/telemetry/dropped-errors.ts";
import { Refusal } from "../rules/refusal.ts";
import type { Changes } from "./changes.ts";
import type { Epoxy, ReadMode } from "./epoxy.ts";
import type { Range } from "./subscriptions.ts";

/** How often a stale query reads while no quorum confirms its result. */
const POLL_MS = 1_000;

/** `body` is null if nothing was found. */
export type Result = { readonly index: number; readonly body: Uint8Array | null };

export type Query = {
  readonly ranges: readonly Range[];
  /** Queries with the same ranges and variant have the same result. */
  readonly variant: string;
  read(mode: ReadMode): Promise<Result>;
};
export type Blocking = {
  readonly isStale: boolean;
  /** The index that the client has. 0 does not block. */
  readonly index: number;
  readonly waitMs: number;
  /** Aborted when the client has left. */
  readonly signal: AbortSignal;
};
export type Queries = {
  run(query: Query, blocking: Blocking): Promise<Result>;
  blocked(): number;
  /** Ends the wait of all queries, including later ones. */
  drain(): void;
};

/**
 * A query's check of its index. `woken` is aborted by a change in its range, and `refuted` if the
 * read does not confirm the index.
 */
type Check = { readonly woken: AbortSignal; readonly refuted: AbortController };

type SharedRead = (query: Query, mode: ReadMode) => Promise<Result>;

/**
 * Equal reads of one turn, such as those that one change wakes, share a result. None joins a read
 * that has begun.
 */
function createSharedRead({ runtime, quorum }: Epoxy): SharedRead {
  const batches = new Map<string, Promise<Result>>();
  return ({ ranges, variant, read }, mode) => {
    const name = JSON.stringify([ranges, variant, mode]);
    const begin = () => {
      batches.delete(name);
      return mode === "local" ? read(mode) : quorum.failFast(() => read(mode));
    };
    const batch =
      batches.get(name) ?? new Promise<void>((resolve) => runtime.atEndOfTurn(resolve)).then(begin);
    batches.set(name, batch);
    return batch;
  };
}

export function createQueries(
  epoxy: Epoxy,
  changes: Changes,
  blockedMax: number,
  log: FailureLog,
): Queries {
  const { runtime } = epoxy;
  const readShared = createSharedRead(epoxy);
  const draining = new AbortController();
  /** The latest check among equal queries with the same index, while its query is subscribed. */
  const checks = new Map<string, Check>();
  let blocked = 0;

  /**
   * A lower index is a change too, after a purge or a restore. Only a linearizable read can tell
   * that from a lagging datacenter.
   */
  async function readIfChanged(
    query: Query,
    { isStale, index }: Blocking,
  ): Promise<Result | "unchanged" | "unconfirmed"> {
    const confirm = () =>
      readShared(query, "linearizable").then((result) =>
        result.index === index ? "unchanged" : result,
      );
    if (!isStale) return confirm();
    const local = await readShared(query, "local");
    if (local.index > index) return local;
    return changes.isFresh()
      ? confirm().catch(
          logAndReturn(log, "a stale result could not be confirmed", "unconfirmed" as const),
        )
      : "unconfirmed";
  }

  /** @returns null if nothing changed in time */
  async function awaitChange(query: Query, blocking: Blocking): Promise<Result | null> {
    const passedMs = runtime.stopwatch();
    let woken = new AbortController();
    // The subscription precedes the read, so a change is in the result or wakes the query.
    const subscriptions = query.ranges.map((range) =>
      changes.subscribe(range, () => woken.abort("changed")),
    );
    const name = JSON.stringify([query.ranges, query.variant, blocking.isStale, blocking.index]);
    let check: Check | undefined;
    const sleep = (mostMs: number, ...signals: AbortSignal[]) => {
      const sleepMs = Math.min(Math.ceil(blocking.waitMs - passedMs()) + 1, mostMs);
      return runtime.sleep(Math.max(0, sleepMs), [
        woken.signal,
        blocking.signal,
        draining.signal,
        ...signals,
      ]);
    };
    blocked++;
    try {
      const earlier = checks.get(name);
      // Step 9a: no change was delivered since that check began, so it holds for this query too.
      if (earlier !== undefined && !earlier.woken.aborted) {
        check = { woken: woken.signal, refuted: earlier.refuted };
        checks.set(name, check);
        await sleep(Infinity, earlier.refuted.signal);
      }
      while (passedMs() < blocking.waitMs && !blocking.signal.aborted && !draining.signal.aborted) {
        woken = new AbortController();
        const refuted = new AbortController();
        check = { woken: woken.signal, refuted };
        checks.set(name, check);
        const found = await readIfChanged(query, blocking).catch((error) => {
          refuted.abort("failed");
          throw error;
        });
        if (found !== "unchanged") refuted.abort("not confirmed");
        if (typeof found !== "string") return found;
        await sleep(found === "unconfirmed" ? POLL_MS : Infinity);
      }
      return null;
    } finally {
      blocked--;
      if (checks.get(name) === check) checks.delete(name);
      for (const unsubscribe of subscriptions) unsubscribe();
    }
  }

  return {
    async run(query, blocking) {
      if (blocking.index !== 0 && blocked >= blockedMax)
        throw new Refusal(
          429,
          `This gateway holds ${blockedMax} blocked queries: use another one, or raise --max-blocked-queries`,
        );
      const changed = blocking.index === 0 ? null : await awaitChange(query, blocking);
      if (blocking.signal.aborted) throw new Refusal(499, "The client closed its connection");
      return changed ?? readShared(query, blocking.isStale ? "local" : "linearizable");
    },
    blocked: () => blocked,
    drain: () => draining.abort(),
  };
}
