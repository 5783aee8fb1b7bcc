/**
 * Restores all deleted keys of a selection, for `epoxy undelete` and the console. Each write is
 * appended to the change stream, and may trim a deletion that is not restored yet. So the search
 * ends before the first write, and the values wait in a spool that survives an interruption
 * (spec/KEYS.md, "Deleted values").
 */

import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire } from "../../epoxy-client/src/core/bytes.ts";
import type { Runtime } from "../../epoxy-client/src/core/runtime.ts";
import { clusterIdOf } from "../../epoxy-client/src/transport/cluster-id.ts";
import { hexOf, utf8Length } from "../../lib/input/bytes.ts";
import { SplitNameSearch } from "./split-name.ts";
import { type DeletedKey, findDeleted, type Selection, undeletePage } from "./undelete.ts";

type Batch = readonly DeletedKey[];

/** Durable storage for the batches of one prefix of one cluster. */
export type Spool = {
  ids(): Promise<readonly string[]>;
  /** @returns the id of the batch, or null if it cannot be stored. It then stays in memory */
  add(batch: Batch): Promise<string | null>;
  /** A batch is empty once it is removed, which a concurrent run may have done. */
  read(id: string): Promise<Batch>;
  remove(id: string): Promise<void>;
};
export type Undeleter = {
  readonly client: Pick<Client, "raw" | "get" | "listAll" | "propose">;
  readonly selection: Selection;
  readonly allowsSplitName?: boolean;
  readonly runtime?: Runtime;
  openSpool(name: string): Spool;
  /**
   * Called after each page of the search, and after each batch with the keys that it did not
   * restore.
   */
  onProgress(report: UndeleteReport, skipped: Batch): unknown;
};
export type UndeleteReport = {
  found: number;
  restored: number;
  skipped: number;
  /** As in `DeletedPage`. */
  unnamed: number;
  searchedToMs: number | null;
  reachMs: number | null;
  purged: number;
  beganMs: number | null;
  /**
   * The values of an interrupted run that stay in the spool, because they were deleted before
   * `sinceMs`.
   */
  unselected: { readonly count: number; readonly oldestMs: number } | null;
};
/**
 * `batches` are in the spool or in memory. `earlier` has the ids of those that interrupted runs
 * left.
 */
type Found = {
  readonly spool: Spool;
  readonly earlier: readonly string[];
  readonly batches: readonly (string | Batch)[];
};
/**
 * A batch of an interrupted run. `purged` has the keys that only the new search can restore,
 * without their values. `isSelected`: this run's time selects all of its keys.
 */
type Resumed = { readonly id: string; readonly purged: Batch; readonly isSelected: boolean };

/** A batch fits into one proposal. */
const batchKeysMax = 512;
const batchBytesMax = 3 * 1024 * 1024;
/** The reads in flight. Each may return 1 MiB. */
const readsMax = 32;
const noSpool: Spool = {
  ids: async () => [],
  add: async () => null,
  read: async () => [],
  remove: async () => {},
};

/** @throws SplitsName before the first write, or RequestError. It can then be run again */
export async function undeleteAll(undeleter: Undeleter): Promise<UndeleteReport> {
  const { client, selection, onProgress } = undeleter;
  const report: UndeleteReport = {
    found: 0,
    restored: 0,
    skipped: 0,
    unnamed: 0,
    searchedToMs: null,
    reachMs: null,
    purged: 0,
    beganMs: null,
    unselected: null,
  };
  const { spool, earlier, batches } = await search(undeleter, report);
  const resumed: Resumed[] = [];
  for (const id of earlier) resumed.push(await resume(undeleter, spool, id, report));
  // The search has also found the keys that were just resumed: in its batches, or else among the
  // unnamed ones.
  let resumedUnnamed = report.restored;
  for (const batch of batches) {
    const all = typeof batch === "string" ? await spool.read(batch) : batch;
    const keys = earlier.length === 0 ? all : await stillAbsent(undeleter, all);
    const skipped = await undeletePage(
      client,
      keys,
      selection.signal,
      report.beganMs,
      undeleter.runtime,
    );
    resumedUnnamed -= all.length - keys.length;
    report.restored += keys.length - skipped.length;
    report.skipped += skipped.length;
    // The spool may have the only copy of a purged key's value.
    if (typeof batch === "string" && !skipped.some(isPurged)) await spool.remove(batch);
    await onProgress(report, skipped);
  }
  for (const { id, purged, isSelected } of resumed) {
    const skipped = await stillAbsent(undeleter, purged);
    report.skipped += skipped.length;
    if (isSelected && skipped.length === 0) await spool.remove(id);
    await onProgress(report, skipped);
  }
  return { ...report, unnamed: Math.max(0, report.unnamed - Math.max(0, resumedUnnamed)) };
}

async function search(
  { client, selection, allowsSplitName = false, openSpool, onProgress }: Undeleter,
  report: UndeleteReport,
): Promise<Found> {
  const name = fromWire(selection.name);
  const names = new SplitNameSearch(selection.name);
  let spool = noSpool;
  let earlier: readonly string[] = [];
  // A restored cluster issues versions again, so a spool is valid only in the cluster that the
  // responses name.
  const raw: Client["raw"] = async (path, options) => {
    const response = await client.raw(path, options);
    const clusterId = clusterIdOf(response);
    if (spool === noSpool && selection.isPrefix && clusterId !== undefined) {
      spool = openSpool(`${clusterId}/${hexOf(name)}`);
      earlier = await spool.ids();
    }
    return response;
  };
  const batches: (string | Batch)[] = [];
  let batch = [] as DeletedKey[];
  let bytes = 0;
  const flush = async (): Promise<void> => {
    batches.push((await spool.add(batch)) ?? batch);
    batch = [];
    bytes = 0;
  };
  try {
    for await (const { keys, ...page } of findDeleted({ raw }, selection)) {
      for (const found of keys) {
        if (!allowsSplitName && isRestorable(found)) names.add(found.key);
        names.refuse();
        const key = isRestorable(found) ? found : { ...found, value: null };
        const size = utf8Length(JSON.stringify(key));
        if (batch.length === batchKeysMax || (batch.length > 0 && bytes + size > batchBytesMax))
          await flush();
        batch.push(key);
        bytes += size;
      }
      Object.assign(report, page, { found: report.found + keys.length });
      await onProgress(report, []);
    }
    if (names.neighbour !== undefined) {
      // The prefix may be a folder in which nothing was deleted.
      const folder = {
        prefix: Uint8Array.of(...name, "/".charCodeAt(0)),
        signal: selection.signal,
      };
      for await (const { key } of client.listAll({ ...folder, keysOnly: true })) {
        names.add(key);
        names.refuse();
      }
    }
  } catch (error) {
    // Nothing was written, so the change stream still has these values.
    for (const id of batches) if (typeof id === "string") await spool.remove(id);
    throw error;
  }
  // A single proposal trims nothing before it is executed, so its values need not be stored.
  if (batches.length + earlier.length === 0) batches.push(batch);
  else if (batch.length > 0) await flush();
  return { spool, earlier, batches };
}

/**
 * Restores a batch of an interrupted run, as far as this run selects it. The new search reports the
 * tombstones that stay.
 */
async function resume(
  undeleter: Undeleter,
  spool: Spool,
  id: string,
  report: UndeleteReport,
): Promise<Resumed> {
  const { sinceMs = 0, signal } = undeleter.selection;
  const restorable = (await spool.read(id)).filter(isRestorable);
  const pending = await stillAbsent(undeleter, restorable);
  const selected = pending.filter(({ atMs }) => (atMs ?? 0) >= sinceMs);
  // A purged key may have been written, deleted and purged again since that run's search.
  const failed = await undeletePage(undeleter.client, selected, signal, null);
  const purged = failed.filter(isPurged).map((found) => ({ ...found, value: null }));
  report.restored += selected.length - failed.length;
  if (selected.length < pending.length)
    report.unselected = {
      count: (report.unselected?.count ?? 0) + pending.length - selected.length,
      oldestMs: Math.min(
        report.unselected?.oldestMs ?? sinceMs,
        ...pending.map(({ atMs }) => atMs ?? 0),
      ),
    };
  await undeleter.onProgress(report, []);
  return { id, purged, isSelected: selected.length === pending.length };
}

function isPurged({ obstacle }: DeletedKey): boolean {
  return obstacle === "purged";
}

function isRestorable(found: DeletedKey): boolean {
  return found.obstacle === null || isPurged(found);
}

/**
 * Drops the keys that are restored already. Their conditions would fail, and each failure would
 * store the value in the change stream.
 */
async function stillAbsent(
  { client, selection: { signal } }: Undeleter,
  keys: Batch,
): Promise<Batch> {
  const absent: DeletedKey[] = [];
  for (let at = 0; at < keys.length; at += readsMax) {
    const part = keys.slice(at, at + readsMax);
    const found = await Promise.all(part.map(({ key }) => client.get(key, { signal })));
    absent.push(...part.filter((_, i) => found[i] === null));
  }
  return absent;
}
