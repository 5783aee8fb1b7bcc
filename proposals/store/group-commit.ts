/**
 * Group commit: sends this process's attempts to the backend, many per batch, so that they share an
 * fsync. An attempt's writes are cached at once. It is then held back if it may wait, queued, and
 * sent. Its outcome either confirms the cached writes, or rolls them back together with those that
 * built on them.
 *
 * Attempts are sent in the order in which their steps ran, since each may have read the writes of
 * earlier ones. An attempt is handed to the backend at most once, and only in the session in which
 * it was made. Resolving a lost reply is up to the backend.
 */
import { EpoxyError, isStorageFull } from "../../protocol/errors.ts";
import type { RecordKind } from "../../protocol/types.ts";
import type { Attempt } from "./attempt.ts";
import {
  type Backend,
  type BatchOutcome,
  type BatchTransaction,
  transactionWrites,
} from "./backend.ts";
import { type Cache, type CacheEntry, GUESSED_ABSENT } from "./cache.ts";
import type { Touched } from "./derive.ts";

const QUEUE_MAX = 50_000;
const BATCH_TRANSACTIONS_MAX = 128;
const BATCH_BYTES_MAX = 1024 * 1024;
/** Well below BATCHES_REMEMBERED, so that the backend can still deduplicate a resent batch. */
const IN_FLIGHT_MAX = 4;

export type CommitterOptions = {
  /** The backend's counter as it is now. */
  readonly counter: number;
  /**
   * Defers sending, so that the batch gets more transactions. A microtask unless given: only that
   * is deterministic.
   */
  readonly defer?: (run: () => void) => void;
  /** Runs something after a time. Without it, no transaction is held back. */
  readonly later?: (ms: number, run: () => void) => void;
  /**
   * For a backend whose commits wait for each other: with one batch in flight, all that arrives
   * meanwhile shares the next commit.
   */
  readonly batchesInFlightMax?: number;
  readonly batchTransactionsMax?: number;
};

type Queued = {
  readonly attempt: Attempt;
  /** The only session that it may be sent in. */
  readonly session: number | null;
  readonly usesReserve: boolean;
  resolve(lost: readonly Touched[] | null): void;
  reject(error: unknown): void;
};
export type Committer = {
  /**
   * Puts what the attempt wrote in the cache at once, and sends the attempt to the backend.
   *
   * @param mayWaitMs how long it may be held back to share a batch with a more urgent one
   * @param usesReserve it was admitted to a full store, so its batch may exceed the database's
   *   limit
   * @returns null if it was applied, otherwise the reads that were out of date
   * @throws as Backend.commit
   */
  commit(
    attempt: Attempt,
    mayWaitMs: number,
    usesReserve: boolean,
  ): Promise<readonly Touched[] | null>;
  /**
   * Admits a transaction, and returns the session that it is tied to. The next session may lead to
   * a database that has lost commits, and a write would hide that from the voters (decision 19).
   *
   * @throws EpoxyError notReady, overloaded
   */
  begin(): number;
  /** Called before each run of a step. @throws EpoxyError notReady if the session has ended */
  assertSession(session: number): void;
  counter(): number;
  stats(): { readonly transactions: number; readonly batches: number };
};

export function createCommitter({
  backend,
  cache,
  options,
  onLost,
}: {
  readonly backend: Backend;
  readonly cache: Cache;
  readonly options: CommitterOptions;
  readonly onLost: (names: readonly string[]) => void;
}): Committer {
  const {
    defer = queueMicrotask,
    later,
    batchesInFlightMax = IN_FLIGHT_MAX,
    batchTransactionsMax = BATCH_TRANSACTIONS_MAX,
  } = options;
  let queue: Queued[] = [];
  /** Batches that were sent and have no outcome yet, in order. */
  const sentBatches = new Set<readonly Queued[]>();
  /**
   * Entries that the backend does not have: they were replaced by another process, or their attempt
   * failed or will fail.
   */
  const outdated = new WeakSet<CacheEntry>();
  /**
   * Attempts that may wait. They are sent with the next urgent one, and before it, as it may build
   * on them.
   */
  const heldBack: Queued[] = [];
  let counter = options.counter;
  let batches = 0;
  let transactions = 0;
  let inFlight = 0;
  let isDeferred = false;

  function pump(): void {
    isDeferred = false;
    const current = backend.session();
    // The queue is in order, so the attempts of ended sessions are at its front.
    const firstValid =
      current === null ? -1 : queue.findIndex(({ session }) => session === current);
    for (const one of queue.splice(0, firstValid < 0 ? queue.length : firstValid))
      refuse(one, sessionEnded());
    while (queue.length > 0 && inFlight < batchesInFlightMax) {
      const taken = queue.splice(0, batchLength(queue, batchTransactionsMax));
      inFlight++;
      batches++;
      // `send` handles its own failures.
      void send(taken, batches);
    }
  }

  async function send(taken: readonly Queued[], number: number): Promise<void> {
    sentBatches.add(taken);
    try {
      const usesReserve = taken.some((one) => one.usesReserve);
      const outcome = await backend.commit({
        number,
        usesReserve,
        transactions: taken.map(({ attempt }) => attempt.transaction),
      });
      sentBatches.delete(taken);
      applyOutcome(taken, outcome);
    } catch (error) {
      sentBatches.delete(taken);
      fail(taken, error);
    }
    inFlight--;
    pump();
  }

  function applyOutcome(taken: readonly Queued[], outcome: BatchOutcome): void {
    counter = Math.max(counter, outcome.counter);
    transactions += taken.length;
    if (outcome.lost !== undefined) onLost(outcome.lost);
    /** The failed attempts, each with its reads that were out of date. */
    const failures = new Map<Queued, readonly Touched[]>();
    for (const [i, one] of taken.entries()) {
      const failed = outcome.failed[i] ?? [];
      if (failed.length === 0) {
        confirm(cache, one.attempt);
        continue;
      }
      const lost = failed.flatMap((at) => one.attempt.reads[at] ?? []);
      failures.set(one, lost);
    }
    if (failures.size > 0) undo(failures);
    for (const one of taken) one.resolve(failures.get(one) ?? null);
  }

  /**
   * Cascading abort: removes failed attempts from the cache, with all attempts that built on them
   * and so will fail too. Otherwise new attempts would keep building on doomed writes, and with
   * hundreds in flight that would never end. Unsent attempts rerun at once.
   */
  function undo(failures: ReadonlyMap<Queued, readonly Touched[]>): void {
    const touched: Touched[] = [];
    const invalidate = (one: Touched, entry: CacheEntry | null) => {
      if (entry === null || entry === GUESSED_ABSENT) return;
      outdated.add(entry);
      touched.push(one);
    };
    const isLost = ({ before }: Touched) => before !== null && outdated.has(before);
    for (const [{ attempt }, lost] of failures) {
      for (const read of lost) invalidate(read, read.before);
      for (const write of attempt.writes) invalidate(write, write.after);
    }
    const builtOnThem = ({ attempt }: Queued): boolean => {
      if (!attempt.reads.some(isLost)) return false;
      for (const write of attempt.writes) invalidate(write, write.after);
      return true;
    };
    for (const batch of sentBatches) for (const one of batch) builtOnThem(one);
    const again = new Set([...queue, ...heldBack].filter(builtOnThem));
    queue = queue.filter((one) => !again.has(one));
    heldBack.splice(0, heldBack.length, ...heldBack.filter((one) => !again.has(one)));
    for (const { kind, id } of touched) restore(kind, id);
    for (const { attempt, resolve } of again) resolve(attempt.reads.filter(isLost));
  }

  /** Replaces an outdated entry by the last one before it that is not, as far as that is known. */
  function restore(kind: RecordKind, id: string): void {
    const now = cache.get(kind, id);
    if (now === undefined || !outdated.has(now)) return;
    let last = now.builtOn;
    while (last !== null && outdated.has(last)) last = last.builtOn;
    if (last === null || last === GUESSED_ABSENT) cache.drop(kind, id, now);
    else cache.set(kind, id, last);
  }

  /**
   * If the database has no space left, attempts that need none (they only read or delete) run again
   * without those that do.
   */
  function fail(taken: readonly Queued[], error: unknown): void {
    const isFull = isStorageFull(error);
    const anyGrows = taken.some(({ attempt }) => grows(attempt.transaction));
    for (const one of taken) {
      if (!isFull || !anyGrows || grows(one.attempt.transaction)) {
        refuse(one, error);
        continue;
      }
      evictWrites(one.attempt);
      one.resolve([]);
    }
  }

  function refuse({ attempt, reject }: Queued, error: unknown): void {
    evictWrites(attempt);
    reject(error);
  }

  /**
   * Removes what the attempt wrote from the cache, and later writes of the same records: whether
   * they were built on it is not known here.
   */
  function evictWrites({ writes }: Attempt): void {
    for (const { kind, id, after } of writes) {
      const now = after === null ? undefined : cache.get(kind, id);
      if (now !== undefined && (now === after || !now.confirmed)) cache.drop(kind, id, now);
    }
  }

  function enqueue(...more: readonly Queued[]): void {
    if (heldBack.length > 0) queue.push(...heldBack.splice(0));
    queue.push(...more);
    if (isDeferred) return;
    isDeferred = true;
    defer(pump);
  }

  return {
    commit(attempt, mayWaitMs, usesReserve) {
      const { checks } = attempt.transaction;
      if (checks.length === 0 && !transactionWrites(attempt.transaction))
        return Promise.resolve(null);
      for (const { kind, id, before, after } of attempt.writes)
        if (after !== null) cache.set(kind, id, after, before);
      return new Promise((resolve, reject) => {
        const one = { attempt, session: backend.session(), usesReserve, resolve, reject };
        if (mayWaitMs === 0 || later === undefined) return enqueue(one);
        heldBack.push(one);
        if (heldBack.length === 1) later(mayWaitMs, enqueue);
      });
    },
    begin() {
      const session = backend.session();
      if (session === null) throw new EpoxyError("notReady", "the store cannot be reached");
      if (queue.length >= QUEUE_MAX)
        throw new EpoxyError(
          "overloaded",
          `${queue.length} transactions wait for the store already`,
        );
      return session;
    },
    assertSession(session) {
      if (backend.session() !== session) throw sessionEnded();
    },
    counter: () => counter,
    stats: () => ({ transactions, batches }),
  };
}

function confirm(cache: Cache, { writes }: Attempt): void {
  for (const { kind, id, after } of writes) {
    if (after === null) continue;
    after.confirmed = true;
    after.builtOn = null;
    // Pruning deletes one of these for each key and instance. They would fill half of the cache,
    // and the miss predictor covers them.
    if (after.record === null && (kind === "index" || kind === "instance"))
      cache.drop(kind, id, after);
  }
}

/** How many attempts from the front of the queue form the next batch. */
function batchLength(queue: readonly Queued[], transactionsMax: number): number {
  let bytes = 0;
  for (const [i, { attempt }] of queue.entries()) {
    for (const put of attempt.transaction.puts) bytes += put.bytes.length;
    for (const entry of attempt.transaction.appends) bytes += entry.length;
    if (i > 0 && bytes > BATCH_BYTES_MAX) return i;
    if (i + 1 === transactionsMax) return transactionsMax;
  }
  return queue.length;
}

function grows({ puts, appends }: BatchTransaction): boolean {
  return puts.length + appends.length > 0;
}

function sessionEnded(): EpoxyError {
  return new EpoxyError(
    "notReady",
    "the connection to the store was lost before the transaction was applied: try again",
  );
}
