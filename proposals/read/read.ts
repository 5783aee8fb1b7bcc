/**
 * The read modes. A read adds nothing to the log, unless a busy counter makes it fall back to a
 * proposal (PROPOSAL 58 to 61d).
 */

import { keyFootprint } from "../../protocol/conflict.ts";
import { parseCounter } from "../../protocol/counter.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { covers, frontierWithin, maxFrontier } from "../../protocol/frontier.ts";
import { NOTHING_PURGED } from "../../protocol/tombstones.ts";
import type { Frontier, Key, KeyState, ReplicaId } from "../../protocol/types.ts";
import type { Propose, ReadMode, Throttle } from "../api.ts";
import { type Context, currentLink, requireIdentity } from "../core/context.ts";
import { quorumCall } from "../core/quorum-call.ts";
import { assertPermits, hasStatus } from "../core/status.ts";
import { STORE_PROBE_MS, throwIfStoreFails } from "../core/store-probe.ts";
import { StoreInDoubt } from "../ports.ts";
import { within } from "../timers.ts";
import type { ReadIndexBatcher } from "./batch.ts";
import { executedPrefix, waitExecuted } from "./executed.ts";
import type { ReadInTurn } from "./local.ts";
import type { OptimisticCache } from "./optimistic-cache.ts";

export type Reader = {
  read(key: Key, mode: ReadMode, timeoutMs: number, throttle?: Throttle): Promise<KeyState>;
  readLinearizable(key: Key, timeoutMs: number): Promise<KeyState>;
};

type Dependencies = {
  readonly batcher: ReadIndexBatcher;
  readonly optimisticCache: OptimisticCache;
  readonly readInTurn: ReadInTurn;
  readonly propose: Propose;
};

export const unthrottled: Throttle = (load) => load();

export function createReader(ctx: Context, parts: Dependencies): Reader {
  return {
    read: (key, mode, timeoutMs, throttle = unthrottled) =>
      read(ctx, parts, key, mode, timeoutMs, throttle),
    readLinearizable: (key, timeoutMs) => readLinearizable(ctx, parts, key, timeoutMs, unthrottled),
  };
}

async function read(
  ctx: Context,
  parts: Dependencies,
  key: Key,
  mode: ReadMode,
  timeoutMs: number,
  throttle: Throttle,
): Promise<KeyState> {
  if (mode === "linearizable") return readLinearizable(ctx, parts, key, timeoutMs, throttle);
  const state = await within(
    ctx.clock,
    timeoutMs,
    mode === "local"
      ? throttle(() => parts.readInTurn({ key }))
      : readOptimistic(ctx, parts, key, timeoutMs, throttle),
  );
  if (state !== null) return state;
  throw mode === "local"
    ? storeTimeout()
    : new EpoxyError(
        "notReady",
        "this datacenter's store, or another datacenter, did not respond in time",
      );
}

export function storeTimeout(): EpoxyError {
  return new EpoxyError("notReady", "this datacenter's store did not respond in time");
}

/**
 * Waits until every write that a slow quorum knows of is executed here, then reads local state. If
 * `add` commands are in flight, it queries the voters a second time.
 */
async function readLinearizable(
  ctx: Context,
  parts: Dependencies,
  key: Key,
  timeoutMs: number,
  throttle: Throttle,
): Promise<KeyState> {
  parts.batcher.requestStarted(ctx.clock.monotonicMs());
  try {
    return await readOrdered(ctx, timeoutMs, (deadlineMs) =>
      readInTime(ctx, parts, key, deadlineMs, throttle),
    );
  } finally {
    parts.batcher.requestFinished();
  }
}

/** Runs a read that needs a quorum. @throws EpoxyError noQuorum, notReady */
export async function readOrdered<T>(
  ctx: Context,
  timeoutMs: number,
  read: (deadlineMs: number) => Promise<T>,
): Promise<T> {
  const deadlineMs = ctx.clock.monotonicMs() + timeoutMs;
  const readIfReady = async () => {
    assertPermits(ctx, "readLinearizable");
    return read(deadlineMs);
  };
  try {
    // Respond by the deadline even if the store hangs.
    return await orStoreError(ctx, deadlineMs, whileQuorum(ctx, deadlineMs, readIfReady()));
  } catch (error) {
    // A read changes nothing, so its outcome is never in doubt.
    if (error instanceof StoreInDoubt)
      throw new EpoxyError(
        "notReady",
        "this datacenter's store could no longer be reached during the read",
      );
    if (!(error instanceof EpoxyError) || error.code !== "outcomeUnknown") throw error;
    throw new EpoxyError(
      "noQuorum",
      "the read could not be ordered in time; local reads still work",
    );
  }
}

/**
 * A linearizable read also fails with noQuorum if only this replica's own reply is missing, because
 * its store hangs. In that case this blames the store, since local reads fail too.
 */
async function orStoreError<T>(
  ctx: Context,
  deadlineMs: number,
  reading: Promise<T | null>,
): Promise<T> {
  const { clock, store } = ctx;
  try {
    const state = await reading;
    if (state !== null) return state;
    throw new EpoxyError(
      "noQuorum",
      "the read could not be completed in time; local reads still work",
    );
  } catch (error) {
    if (!(error instanceof EpoxyError) || error.code !== "noQuorum") throw error;
    if (clock.monotonicMs() < deadlineMs) await throwIfStoreFails(ctx);
    else if ((await within(clock, STORE_PROBE_MS, store.read("replica", [""]))) === null)
      throw storeTimeout();
    throw error;
  }
}

async function readInTime(
  ctx: Context,
  parts: Dependencies,
  key: Key,
  deadlineMs: number,
  throttle: Throttle,
): Promise<KeyState> {
  let hasAdders = false;
  for (let rounds = 0; rounds < ctx.limits.readRounds; rounds++) {
    const before = ctx.executed.frontier();
    const first = await parts.batcher.indexOf(key, deadlineMs, hasAdders);
    hasAdders ||= first.hasAdders;
    await waitExecuted(ctx, first.ids, deadlineMs);
    const executed = hasAdders ? await executedPrefix(ctx) : [];
    const state = await throttle(() => parts.readInTurn({ key }));
    // An absent key, or a value that is no counter, was last changed by a write. A write is ordered
    // against every `add`.
    if (state.value === null || parseCounter(state.value) === null) return state;
    if (!hasAdders) {
      // Adds do not wait for each other. So the state may have an `add` that started after the
      // query, yet lack one that completed before that one began.
      hasAdders = (await addedTo(ctx, [key], before)).length > 0;
      if (!hasAdders) return state;
      continue;
    }
    // Writes to the other keys of a shared query would make the state seem incomplete.
    const second = await parts.batcher.indexOf(key, deadlineMs, true);
    const seen = new Set(first.ids);
    const complete =
      second.ids.every((id) => seen.has(id) || covers(executed, id)) &&
      frontierWithin(second.globalFloor, executed);
    if (complete && second.epoch === first.epoch) return state;
    // Further rounds would probably end in a proposal, which only a voter can make (PROPOSAL 61).
    if (hasStatus(ctx, "learner"))
      throw new EpoxyError(
        "notReady",
        "this datacenter is a learner, and cannot order a read among the concurrent writes to this counter: read it at a voter",
        { reason: "needsVoter" },
      );
  }
  // New `add` commands keep coming: propose a `get`, which is ordered among them.
  const { outcome } = await parts.propose({
    commands: [{ kind: "get", key }],
    idempotencyKey: null,
    timeoutMs: deadlineMs - ctx.clock.monotonicMs(),
  });
  const result = outcome.kind === "results" ? outcome.results[0] : undefined;
  if (result?.kind !== "value" && result?.kind !== "leasedValue")
    throw new EpoxyError("noQuorum", "the read could not be ordered in time");
  return stateOf(result);
}

function stateOf({ kind: _, ...state }: { readonly kind: string } & KeyState): KeyState {
  return state;
}

/**
 * The keys for which an `add` may have executed here since `before`, the frontier from before the
 * read's query. Every executed command was in this replica's conflict index first. Entries that
 * have since moved to an older page or were pruned cannot be inspected, so they count as adds.
 */
export async function addedTo(
  ctx: Context,
  keys: readonly Key[],
  before: Frontier,
): Promise<Key[]> {
  // The global floor is read no earlier than the index: what was dropped from the index is below
  // it.
  const [indexes, [progress]] = await Promise.all([
    ctx.store.read("index", keys.map(keyFootprint)),
    ctx.store.read("progress", [""]),
  ]);
  return keys.filter((_, i) => {
    const gone = maxFrontier([indexes[i]?.older?.upTo ?? [], progress?.globalFloor ?? []]);
    return (
      !frontierWithin(gone, before) ||
      (indexes[i]?.entries.some(({ access }) => access === "add") ?? false)
    );
  });
}

/**
 * The result of the read, or null at the deadline.
 * @throws EpoxyError noQuorum as soon as no quorum can be reached any more, notReady
 */
async function whileQuorum<T>(
  ctx: Context,
  deadlineMs: number,
  reading: Promise<T>,
): Promise<T | null> {
  do {
    const left = Math.max(0, deadlineMs - ctx.clock.monotonicMs());
    // Called also when no time is left: it handles a rejection of `reading`, which would otherwise
    // end the process.
    const state = await within(ctx.clock, Math.min(left, ctx.limits.syncEveryMs), reading);
    if (state !== null) return state;
    assertPermits(ctx, "continueRead");
  } while (ctx.clock.monotonicMs() < deadlineMs);
  return null;
}

/**
 * An optimistic read, for write-once keys. Returns the local value, or else the first value that
 * any voter has, which is cached until this replica executes a change of the key. "Absent" is
 * returned only if all voters say so, or after a second, and is never cached (PROPOSAL 61a).
 */
async function readOptimistic(
  ctx: Context,
  parts: Dependencies,
  key: Key,
  timeoutMs: number,
  throttle: Throttle,
): Promise<KeyState> {
  const { optimisticCache: cache, readInTurn } = parts;
  assertPermits(ctx, "queryVoters");
  const local = await throttle(() => readInTurn({ key }));
  const purge = () => ctx.identity.members?.forgetting ?? NOTHING_PURGED;
  const validate = () => cache.validate(purge().day);
  const generation = validate();
  const remembered = cache.states.get(key);
  if (local.value === null && remembered !== undefined && remembered.version > local.version)
    return remembered;
  cache.remove(key);
  if (local.value !== null) return local;
  const { self } = requireIdentity(ctx);
  const others = (currentLink(ctx)?.voters ?? []).filter((id) => id !== self);
  if (others.length === 0) return local;
  const name = `${local.version} ${key}`;
  const query = throttle.peerQueries?.get(name) ?? queryPeers(ctx, others, key, local);
  throttle.peerQueries?.set(name, query);
  const found = await query;
  // The peers may have replied that this replica was removed.
  if (found === null) assertPermits(ctx, "queryVoters");
  if (found === null || found.value === null) return local;
  // A lagging voter may have a value whose tombstone was purged here (TOMBSTONES 11).
  if (local.version === 0 && found.version <= purge().floor)
    return readLinearizable(ctx, parts, key, timeoutMs, throttle);
  // Not cached, because the lease may expire while this replica is partitioned.
  if (found.lease === undefined && validate() === generation) cache.add(key, found);
  return found;
}

/**
 * The first value that is newer than `local`, `local` if no peer has one, or null after the
 * timeout.
 *
 * @throws EpoxyError notReady at a learner that no voter replied to, since only a voter's "absent"
 *   counts
 */
async function queryPeers(
  ctx: Context,
  others: readonly ReplicaId[],
  key: Key,
  local: KeyState,
): Promise<KeyState | null> {
  let absent = 0;
  const found = await quorumCall<KeyState>(ctx, {
    to: others,
    request: { kind: "kvGet", key },
    timeoutMs: ctx.limits.optimisticReadMs,
    conclude: (replies) => {
      for (const reply of replies.values()) {
        if (reply.kind === "kvValue" && reply.value !== null && reply.version > local.version)
          return stateOf(reply);
      }
      absent = [...replies.values()].filter((reply) => reply.kind === "kvValue").length;
      return absent === others.length ? local : null;
    },
  });
  if (found !== null || absent > 0 || !hasStatus(ctx, "learner")) return found;
  // The voters may have replied that this replica was removed.
  assertPermits(ctx, "queryVoters");
  throw new EpoxyError(
    "notReady",
    "this learner does not have the key, and no voter responded in time: use another datacenter",
  );
}
