/**
 * The learner's side of a snapshot transfer (RECONFIGURE 3). A cursor and a record in the store
 * track the progress. Storing a page is idempotent.
 */

import { isReceivingSnapshot, linkOf, NO_PROGRESS } from "../../protocol/chain.ts";
import { digestText, snapshotDiffers } from "../../protocol/epoch-end.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { covers, frontierWithin, minFrontier } from "../../protocol/frontier.ts";
import { instanceName } from "../../protocol/ids.ts";
import { getInstance, putInstance } from "../../protocol/instance.ts";
import { ENDED_LEASE, isEnded, isLaterLease } from "../../protocol/leases.ts";
import type { PeerReplyOf, StateSummary } from "../../protocol/messages.ts";
import { boundary, idsOf, inSettled, makeSettled } from "../../protocol/settled.ts";
import { boundsLog } from "../../protocol/truncation.ts";
import type {
  Epoch,
  Frontier,
  InstanceId,
  ReplicaId,
  TransferRecord,
  Write,
} from "../../protocol/types.ts";
import type { LearnPage, Replica } from "../api.ts";
import { allOpen, applyWrites, type Context, requireIdentity } from "../core/context.ts";
import { loadIdentity } from "../core/identity.ts";
import { about } from "../core/log-subject.ts";
import { assertPermits, permits } from "../core/status.ts";
import { refreshProgress } from "../execution/progress.ts";
import { checkCount } from "../integrity/inspect.ts";
import type { StateEntry, Transaction } from "../ports.ts";
import { gapsAfter } from "../sync/log-gaps.ts";
import { backfillLog, storeCommits } from "./backfill.ts";
import { clearChanges } from "./clear-changes.ts";
import { discardLog } from "./discard-log.ts";
import { loadMembers } from "./members.ts";
import {
  fetchInstances,
  type Prefetch,
  pageAfter,
  prefetchPage,
  requestFrom,
  requestReply,
} from "./snapshot-requests.ts";
import {
  allocateTransferId,
  assertCurrentTransfer,
  countPage,
  getTransfer,
} from "./transfer-state.ts";

/**
 * The progress of a transfer. `copy` is its id. Changes up to `position` are applied. `pages`
 * counts the record pages since changes were last applied. `after`, the last name received, is set
 * only by older builds. Temporal stores cursors, so that name now lives in the record `copied`. To
 * an older build, "" means the first page.
 */
type Cursor = { readonly copy: number; readonly position: string } & (
  | { readonly stage: "records"; readonly after: string; readonly pages: number }
  | { readonly stage: "changes" }
);

const VERIFY_POLL_MS = 50;
const VERIFY_POLLS_MAX = 100;

export type Learner = Pick<Replica, "learnPage">;

/** @param driver the process that drives a resync, or null for the replica workflow */
export function createLearner(ctx: Context, driver: string | null = null): Learner {
  const prefetch: Prefetch = { next: null };
  return { learnPage: (input) => learnPage(ctx, prefetch, { ...input, driver }) };
}

type PageRequest = Parameters<Learner["learnPage"]>[0] & { readonly driver: string | null };

/** Transfers one page from `source`. A transfer must continue at the source where it started. */
async function learnPage(ctx: Context, prefetch: Prefetch, input: PageRequest): Promise<LearnPage> {
  // A process that has just started writes nothing until the voters have verified its storage.
  for (let waits = 0; !permits(ctx, "writeStore") && waits < VERIFY_POLLS_MAX; waits++)
    await ctx.clock.sleep(VERIFY_POLL_MS, ctx.stop.signal);
  // Another process may have discarded a complete snapshot.
  await loadIdentity(ctx);
  if (!isReceivingSnapshot(requireIdentity(ctx))) return { cursor: "", copied: 0, done: true };
  if (input.cursor === "") return beginTransfer(ctx, input);
  const cursor = JSON.parse(Buffer.from(input.cursor, "base64").toString("latin1")) as Cursor;
  return cursor.stage === "records" && cursor.pages < ctx.limits.snapshotPagesTogether
    ? transferRecords(ctx, prefetch, input.source, cursor)
    : transferChanges(ctx, input.source, cursor);
}

/**
 * Starts a transfer from empty state, since another source may have executed commuting commands in
 * another order. The transfer id is a slot of this replica that no instance ever uses. It fences
 * off late pages of an older transfer.
 */
async function beginTransfer(ctx: Context, { source, driver }: PageRequest): Promise<LearnPage> {
  const transferId = await ctx.store.transact((tx) => {
    const replica = tx.get("replica", "");
    const isComplete =
      tx.get("progress", "") !== null || (replica !== null && !isReceivingSnapshot(replica));
    if (isComplete) return null;
    // Two drivers would cancel each other's transfers for ever (TRUNCATION 6).
    if ((tx.get("resync", "")?.transfer?.driver ?? null) !== driver)
      throw new EpoxyError(
        "notReady",
        "a server of this datacenter is already transferring a snapshot",
      );
    return allocateTransferId(tx);
  });
  if (transferId === null) {
    await ctx.enterNewestEpoch();
    return { cursor: "", copied: 0, done: true };
  }
  // Delete nothing until the source has proved reachable.
  await requestReply(ctx, source, { kind: "snapshotChanges", after: "" }, "snapshotChangesOk");
  // After a loss the digest would never match that of the source.
  await checkCount(ctx);
  assertPermits(ctx, "readStore");
  await clearChanges(ctx, transferId);
  await discardLog(ctx, source, transferId);
  await clearState(ctx, transferId);
  const { position } = await requestReply(
    ctx,
    source,
    { kind: "snapshotChanges", after: "" },
    "snapshotChangesOk",
  );
  return {
    cursor: encode({ copy: transferId, stage: "records", position, after: "", pages: 0 }),
    copied: 0,
    done: false,
  };
}

async function clearState(ctx: Context, transferId: number): Promise<void> {
  // With a cursor, since a scan from the start would step over all deleted rows in PostgreSQL. The
  // last pass confirms that nothing is left.
  for (let after: string | null = null; ; ) {
    const entries: StateEntry[] = await ctx.store.scanState({
      after,
      limit: ctx.limits.pageEntriesMax,
    });
    if (entries.length === 0 && after === null) break;
    // Attachments sort last, and are deleted with their keys.
    if (after === null && entries[0]?.ref === null)
      throw new EpoxyError(
        "notReady",
        "this store has lost the keys of a lease: empty it, then run epoxy members rejoin",
      );
    after = entries.at(-1)?.cursor ?? null;
    const writes = entries.flatMap(({ ref }): Write[] =>
      ref === null ? [] : [{ ...ref, record: null } as Write],
    );
    await ctx.store.transact((tx) => {
      assertCurrentTransfer(tx, transferId);
      tx.need(() => writes);
      applyWrites(tx, writes);
    });
    // The name of a lost record is not deleted with it, so this loop would never end.
    const first = entries[0]?.ref;
    if (first != null) await ctx.store.integrity.findLost(first.kind, [first.id]);
    assertPermits(ctx, "readStore");
  }
  const open = await allOpen(ctx);
  for (let at = 0; at < open.length; at += ctx.limits.pageEntriesMax) {
    await ctx.store.transact((tx) => {
      assertCurrentTransfer(tx, transferId);
      for (const id of open.slice(at, at + ctx.limits.pageEntriesMax)) markExecuted(tx, id, false);
    });
  }
}

function markExecuted(tx: Transaction, id: InstanceId, executed: boolean): void {
  const record = getInstance(tx, id);
  if (record?.phase === "committed" && record.executed !== executed)
    tx.put(putInstance({ ...record, executed }));
}

function encode(cursor: Cursor): string {
  const nameless = cursor.stage === "records" ? { ...cursor, after: "" } : cursor;
  return Buffer.from(JSON.stringify(nameless), "latin1").toString("base64");
}

/**
 * The name up to which this transfer has all records: the cursor's or the store's, whichever is
 * further.
 */
function receivedUpTo(cursor: Cursor, transfer: TransferRecord | null): string {
  const after = cursor.stage === "records" ? cursor.after : "";
  return transfer?.copy === cursor.copy && transfer.upTo > after ? transfer.upTo : after;
}

type RecordsCursor = Cursor & { readonly stage: "records" };

async function transferRecords(
  ctx: Context,
  prefetch: Prefetch,
  source: ReplicaId,
  given: RecordsCursor,
): Promise<LearnPage> {
  const [transfer = null] = await ctx.store.read("copied", [""]);
  const cursor = { ...given, after: receivedUpTo(given, transfer) };
  const { writes, cursor: next } = await pageAfter(ctx, prefetch, source, cursor);
  if (next !== null) prefetchPage(ctx, prefetch, source, cursor, next);
  await storePage(ctx, { ...cursor, after: next ?? cursor.after }, writes);
  const { copy: transferId, position, pages } = cursor;
  return {
    cursor: encode(
      next === null
        ? { copy: transferId, stage: "changes", position }
        : { ...cursor, pages: pages + 1 },
    ),
    copied: writes.length,
    done: false,
  };
}

/** @returns how many pages of this transfer are stored, this one included */
async function storePage(ctx: Context, cursor: Cursor, writes: readonly Write[]): Promise<number> {
  const { copy: transferId } = cursor;
  return ctx.store.transact((tx) => {
    assertCurrentTransfer(tx, transferId);
    // All records are loaded together. Otherwise the step would run again for each record that is
    // not in memory.
    tx.need(() => writes);
    for (const write of writes) if (isNewer(write, tx)) tx.put(asReceived(write));
    tx.put({
      kind: "copied",
      id: "",
      record: { copy: transferId, upTo: receivedUpTo(cursor, tx.get("copied", "")) },
    });
    return countPage(tx, transferId);
  });
}

/**
 * Applies the source's changes: periodically between record pages, since the source retains only
 * the latest, and finally to their end.
 */
async function transferChanges(
  ctx: Context,
  source: ReplicaId,
  cursor: Cursor,
): Promise<LearnPage> {
  const { copy: transferId } = cursor;
  const { header, reply: page } = await requestFrom(
    ctx,
    source,
    { kind: "snapshotChanges", after: cursor.position },
    "snapshotChangesOk",
  );
  const writes = page.changes.flatMap((change) => change.writes);
  if (page.executed === null || cursor.stage === "records") {
    await storePage(ctx, cursor, writes);
    const { position } = page;
    // Always catch up fully. Large values fill a page of changes sooner than one of records, so
    // with one page at a time the transfer would fall further and further behind.
    const isBehind = page.executed === null;
    const next: Cursor =
      cursor.stage === "records" && !isBehind
        ? { ...cursor, position, pages: 0 }
        : { ...cursor, position };
    return { cursor: encode(next), copied: writes.length, done: false };
  }
  const { prefix, listed } = page.executed;
  await refuseOlder(ctx, source, page.executed);
  const above = listed.filter((id) => !covers(prefix, id));
  await fetchAbove(ctx, { source, transferId, above });
  await backfillLog(ctx, { source, transferId }, prefix);
  const stored = await storePage(ctx, cursor, writes);
  await dropEndedLeases(ctx, transferId);
  const problem = await problemOf(ctx, source, page.summary);
  if (problem !== null) return { cursor: "", copied: 0, done: false, problem };
  await completeTransfer(ctx, { transferId, stored, prefix, above, snapshotEpoch: header.epoch });
  return { cursor: "", copied: writes.length, done: true };
}

type Executed = NonNullable<PeerReplyOf<"snapshotChangesOk">["executed"]>;

/**
 * This replica's processes still remember what was executed in the discarded data, which is at most
 * all of K. So a source that has not executed all of K is refused. The caller waits for it, or
 * switches to another source (RECONFIGURE 10b and 10c).
 */
async function refuseOlder(
  ctx: Context,
  source: ReplicaId,
  { prefix, listed }: Executed,
): Promise<void> {
  const [ends] = await ctx.store.read("ends", [""]);
  const discarded = ends?.resyncCause ?? null;
  if (discarded === null) return;
  const [chain] = await ctx.store.read("chain", [""]);
  const link = linkOf(chain?.links ?? [], discarded.epoch + 1);
  if (link === null) return;
  const executed = makeSettled(prefix, listed);
  for (const id of idsOf(link.settled, prefix))
    if (!inSettled(executed, id))
      throw new EpoxyError(
        "notReady",
        `replica ${source} has not executed ${instanceName(id)} yet, which belongs to the epoch that has ended`,
      );
}

/**
 * Verifies the snapshot against the source's digest at the same position. Null if they match, or
 * the source sent no digest (RECONFIGURE 3b).
 */
async function problemOf(
  ctx: Context,
  source: ReplicaId,
  summary: StateSummary | undefined,
): Promise<string | null> {
  const count = (outcome: string) =>
    ctx.meter.count("epoxy_digests_compared_total", { with: "source", outcome });
  if (summary === undefined) {
    count("unknown");
    return null;
  }
  const { digest, records } = await ctx.store.summary();
  const lacking = snapshotDiffers({ digest: digestText(digest), records }, summary);
  count(lacking === null ? "same" : "differs");
  if (lacking === null) return null;
  const problem = `the snapshot from datacenter ${source} differs from its source: ${lacking}. It is discarded, and all data is copied again. If this recurs, check the ${ctx.store.database} and the disk of both datacenters`;
  about(ctx.log, { peer: source }).error({}, problem);
  return problem;
}

/**
 * A page may be older than changes that are stored here already: those must stay. A closed bucket
 * never changes.
 */
function isNewer(write: Write, tx: Transaction): boolean {
  if (write.record === null) return true;
  if (write.kind === "value")
    return write.record.version > (tx.get("value", write.id)?.version ?? 0);
  // An idempotency key may be reused after its hour was closed. The new record has a later
  // timestamp.
  if (write.kind === "idempotency")
    return write.record.stampMs > (tx.get("idempotency", write.id)?.stampMs ?? -1);
  if (write.kind === "lease") {
    const known = tx.get("lease", write.id);
    return known === null || (!isEnded(known) && isLaterLease(write.record, known));
  }
  return true;
}

/**
 * Keeps a placeholder for an expired or revoked lease until the transfer completes. Otherwise a
 * late page could resurrect it.
 */
function asReceived(write: Write): Write {
  return write.kind === "lease" && write.record === null
    ? { ...write, record: ENDED_LEASE }
    : write;
}

/**
 * Drops those placeholders. Nothing is stored after this unless another call continues the
 * transfer, and then this call cannot complete it.
 */
async function dropEndedLeases(ctx: Context, transferId: number): Promise<void> {
  for (let after: string | null = null; ; ) {
    const ids: string[] = await ctx.store.recordIds("lease", {
      after,
      limit: ctx.limits.pageEntriesMax,
    });
    const states = await ctx.store.read("lease", ids);
    const ended = ids.filter((_, i) => states[i] != null && isEnded(states[i]));
    if (ended.length > 0)
      await ctx.store.transact((tx) => {
        assertCurrentTransfer(tx, transferId);
        for (const id of ended) tx.put({ kind: "lease", id, record: null });
      });
    after = ids.at(-1) ?? null;
    if (ids.length < ctx.limits.pageEntriesMax) return;
  }
}

type Above = {
  readonly source: ReplicaId;
  readonly transferId: number;
  readonly above: readonly InstanceId[];
};

/** Stores the instances that the source has executed above its prefix. */
async function fetchAbove(ctx: Context, { source, transferId, above }: Above): Promise<void> {
  for (let at = 0; at < above.length; at += ctx.limits.catchUpBatch) {
    const instances = await fetchInstances(
      ctx,
      source,
      above.slice(at, at + ctx.limits.catchUpBatch),
    );
    await storeCommits(ctx, transferId, instances);
  }
}

type SnapshotEnd = {
  readonly transferId: number;
  readonly stored: number;
  readonly prefix: Frontier;
  readonly above: readonly InstanceId[];
  readonly snapshotEpoch: Epoch | 0;
};

/**
 * Completes the transfer at the source's position. From now on this replica executes on its own.
 */
async function completeTransfer(
  ctx: Context,
  { transferId, stored, prefix, above, snapshotEpoch }: SnapshotEnd,
): Promise<void> {
  const open = boundsLog(ctx.identity.chain.at(-1)) ? await allOpen(ctx) : null;
  await ctx.store.transact((tx) => {
    assertCurrentTransfer(tx, transferId);
    // If two calls completed the transfer at two positions, the instances between them would be
    // executed twice.
    if (getTransfer(tx)?.pages !== stored)
      throw new EpoxyError(
        "notReady",
        "another call has continued this snapshot transfer meanwhile, so this one ends",
      );
    tx.need(() => above.map((id) => ({ kind: "instance", id: instanceName(id) })));
    for (const id of above) markExecuted(tx, id, true);
    const resync = tx.get("resync", "");
    const globalFloor = minFrontier([resync?.discarded.globalFloor ?? [], prefix]);
    tx.put({ kind: "progress", id: "", record: { executed: prefix, globalFloor } });
    tx.put({ kind: "ends", id: "", record: { snapshotEpoch, resyncCause: null, ends: [] } });
    tx.put({ kind: "copied", id: "", record: null });
    if (open !== null) {
      const gaps = gapsAfter(resync, prefix, open, ctx.limits);
      tx.put({ kind: "resync", id: "", record: { transfer: null, discarded: NO_PROGRESS, gaps } });
    }
    skipEpochs(tx, prefix, snapshotEpoch);
    tx.append(null);
  });
  await refreshProgress(ctx);
  await loadMembers(ctx);
  await ctx.enterNewestEpoch();
}

/**
 * Enters the newest closed epoch that began within the snapshot, instead of activating each one
 * before it (RECONFIGURE 3c).
 */
function skipEpochs(tx: Transaction, prefix: Frontier, snapshotEpoch: number): void {
  const replica = tx.get("replica", "");
  const closed = (tx.get("chain", "")?.links ?? []).slice(0, -1);
  const link = closed.findLast(
    ({ epoch, settled }) => epoch < snapshotEpoch && frontierWithin(boundary(settled), prefix),
  );
  if (replica !== null && link !== undefined)
    tx.put({ kind: "replica", id: "", record: { ...replica, epoch: link.epoch, frozen: true } });
}
