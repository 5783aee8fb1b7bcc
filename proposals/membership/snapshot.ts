/**
 * The source's side of a snapshot transfer (RECONFIGURE 3 and 3b). It sends pages of records in
 * name order, then the changes since the transfer began. The last page has its executed set and its
 * digest at the final position.
 */

import { digestText } from "../../protocol/epoch-end.ts";
import type { PeerReply } from "../../protocol/messages.ts";
import type { Change, InstanceId, Write } from "../../protocol/types.ts";
import { allOpen, type Context } from "../core/context.ts";
import { loadIdentity } from "../core/identity.ts";
import { changeBytes, countTogether, recordBytesMax } from "../core/page-size.ts";
import { readInstances } from "../core/read-instances.ts";
import { hasStatus } from "../core/status.ts";
import type { ScanStore, StateEntry } from "../ports.ts";

/** @param cursor the cursor of the previous page's last entry, "" for the first page */
export async function handleSnapshotPage(ctx: Context, cursor: string): Promise<PeerReply> {
  const { scans = ctx.store } = ctx.store;
  const entries = await scans.scanState({
    after: cursor === "" ? null : cursor,
    limit: ctx.limits.snapshotPageEntries,
  });
  const writes: Write[] = [];
  let bytes = 0;
  for (
    let at = 0, together: readonly StateEntry[] = [];
    at < entries.length;
    at += together.length
  ) {
    together = entries.slice(at, at + countTogether(at, bytes, ctx.limits.pageBytesMax));
    const found = await readEntries(scans, together);
    for (const [i, write] of found.entries()) {
      if (write === null) continue;
      bytes += recordBytesMax(write);
      if (writes.length > 0 && bytes > ctx.limits.pageBytesMax)
        return { kind: "snapshotRecords", writes, cursor: entries[at + i - 1]?.cursor ?? cursor };
      writes.push(write);
    }
  }
  const last = entries.at(-1)?.cursor;
  return {
    kind: "snapshotRecords",
    writes,
    cursor: entries.length < ctx.limits.snapshotPageEntries || last === undefined ? null : last,
  };
}

/**
 * Returns the changes after a position. The page that reaches the newest change also has the
 * executed set, the digest and the record count there. With `after` "", returns only the current
 * position. The executed set is read before the newest position, so the stream has the changes of
 * all its instances.
 */
export async function handleSnapshotChanges(ctx: Context, after: string): Promise<PeerReply> {
  if (after === "")
    return {
      kind: "snapshotChangesOk",
      changes: [],
      position: await ctx.store.lastChange(),
      executed: null,
    };
  const before = await executedSet(ctx);
  const summary = await ctx.store.summary();
  const page = await changesBetween(ctx, after, summary.position);
  if (page === null)
    return {
      kind: "refused",
      code: "notFound",
      message:
        "this replica no longer retains the changes since the snapshot transfer began: the transfer must restart",
    };
  const { changes, position } = page;
  if (position !== summary.position)
    return { kind: "snapshotChangesOk", changes, position, executed: null };
  const listed = new Set(before.listed);
  for (const { instance } of changes) listed.add(instance);
  const executed = { prefix: before.prefix, listed: [...listed].sort((a, b) => a - b) };
  // Reload, so that the reply's header has the epoch of this state or a later one. Another process
  // may have discarded the data meanwhile.
  await loadIdentity(ctx);
  if (hasStatus(ctx, "receivingSnapshot"))
    return { kind: "refused", code: "notReady", message: "this replica is resyncing its own data" };
  return {
    kind: "snapshotChangesOk",
    changes,
    position,
    executed,
    summary: { digest: digestText(summary.digest), records: summary.records },
  };
}

/**
 * A page of the changes after one position up to another, and the position where the page ends.
 * null: the first position is no longer kept.
 */
async function changesBetween(ctx: Context, after: string, last: string) {
  const changes: Change[] = [];
  let position = after;
  let bytes = 0;
  while (position !== last && changes.length < ctx.limits.snapshotChangesEntries) {
    const count = Math.min(
      countTogether(changes.length, bytes, ctx.limits.pageBytesMax),
      ctx.limits.snapshotChangesEntries - changes.length,
    );
    const page = await (ctx.store.scans ?? ctx.store).changes(
      position,
      count,
      Math.max(1, ctx.limits.pageBytesMax - bytes),
    );
    if (page === null && changes.length === 0) return null;
    if (page === null || page.changes.length === 0) break;
    for (const one of page.changes) {
      bytes += 32 + changeBytes(one.change);
      if (position === last || (changes.length > 0 && bytes > ctx.limits.pageBytesMax))
        return { changes, position };
      changes.push(one.change);
      position = one.position;
    }
  }
  return { changes, position };
}

/** The records of these entries; null for an attachment, and for a record that was deleted. */
async function readEntries(
  store: ScanStore,
  entries: readonly StateEntry[],
): Promise<(Write | null)[]> {
  const parsed = entries.map(({ ref }) => ref);
  const found: (Write | null)[] = entries.map(() => null);
  for (const kind of ["bucket", "idempotency", "value", "lease"] as const) {
    const places = parsed.flatMap((one, i) => (one?.kind === kind ? [i] : []));
    if (places.length === 0) continue;
    const records = await store.read(
      kind,
      places.map((i) => parsed[i]?.id ?? ""),
    );
    for (const [n, i] of places.entries()) {
      const record = records[n] ?? null;
      if (record !== null) found[i] = { kind, id: parsed[i]?.id ?? "", record } as Write;
    }
  }
  return found;
}

async function executedSet(ctx: Context) {
  const listed: InstanceId[] = [];
  for await (const [id, record] of readInstances(ctx, await allOpen(ctx)))
    if (record?.executed === true) listed.push(id);
  // The prefix is read after the list: instances that have left the list since are under the
  // prefix.
  const [progress] = await ctx.store.read("progress", [""]);
  return { prefix: progress?.executed ?? [], listed };
}
