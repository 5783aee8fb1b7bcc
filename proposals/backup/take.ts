/**
 * Reads all keys of a replica while it serves, as they are at one point of its execution order.
 * server/backup/ has the file.
 */

import { isReceivingSnapshot } from "../../protocol/chain.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Limits } from "../../protocol/limits.ts";
import { decodeMembers } from "../../protocol/members.ts";
import type { Key, KeyState } from "../../protocol/types.ts";
import { MEMBERS_KEY } from "../core/context.ts";
import { createKeyScan } from "../core/key-scan.ts";
import { changeBytes, FIRST_PAGE_SIZE, nextPageSize, READ_TOGETHER } from "../core/page-size.ts";
import { CorruptRecord, type Store } from "../ports.ts";

/**
 * The key, its state, and its lease's TTL. The TTL is 0 if it has no lease, or the lease is gone.
 */
export type BackupEntry = readonly [Key, KeyState, number];
/**
 * `keys` excludes keys created during the backup. `floor` is the version floor after the last
 * change, or 0 if no tombstone was purged (TOMBSTONES 10).
 */
export type Taken = { readonly keys: number; readonly floor: number };
export type BackupSource = Pick<Store, "recordIds" | "read" | "changes" | "lastChange">;

/**
 * Yields an entry for each key as it was scanned, interleaved with one for each change executed
 * meanwhile. A key's last entry wins.
 *
 * @param isPurging whether the cluster purges tombstones when the backup starts
 * @throws EpoxyError overloaded if changes are trimmed before they are read; notReady if this
 *   replica discards its data during the backup (RECONFIGURE 10b), or if the cluster starts purging
 *   during it
 */
export async function* takeBackup(
  store: BackupSource,
  isPurging: boolean,
  limits: Limits,
): AsyncGenerator<readonly BackupEntry[], Taken> {
  let found = 0;
  let keysPageSize = FIRST_PAGE_SIZE;
  let changesPageSize = FIRST_PAGE_SIZE;
  // Taken before the first page, so that what is executed while a page is read follows as a change.
  let position = await store.lastChange();
  const snapshotEpoch = await readSnapshotEpoch(store);
  if (snapshotEpoch === null) throw resyncing();
  const take = createKeyScan(store, {});
  for (let after: Key | null = null, isLast = false; !isLast; ) {
    const taken = await take({ after, count: keysPageSize, ahead: Infinity });
    const keys = taken.keys.filter((key) => key !== "");
    const states = await store.read("value", keys, { isTransient: true });
    const page = await entriesOf(
      store,
      keys.map((key, i) => [key, states[i] ?? null]),
    );
    found += page.length;
    yield page;
    keysPageSize = nextPageSize(
      states.map((state) => state?.value?.length ?? 0),
      limits.pageBytesMax,
      READ_TOGETHER.most,
    );
    after = taken.keys.at(-1) ?? null;
    isLast = taken.isLast;
    // The store retains a limited number of changes, so read them after each page. The backup is
    // consistent as of its last change.
    for (const newest = await store.lastChange(); position !== newest; ) {
      const changes = await changesAfter(
        store,
        { position, newest, snapshotEpoch, limit: changesPageSize },
        limits,
      );
      const writes = changes.flatMap(({ change }) => change.writes);
      yield await entriesOf(
        store,
        writes.flatMap((write) =>
          write.kind === "value" && write.id !== ""
            ? [[write.id as Key, write.record] as const]
            : [],
        ),
      );
      changesPageSize = nextPageSize(
        changes.map(({ change }) => changeBytes(change)),
        limits.pageBytesMax,
      );
      position = changes.at(-1)?.position ?? newest;
    }
  }
  const [members] = await store.read("value", [MEMBERS_KEY]).catch((error: unknown) => {
    // A backup may be the only way to save a replica whose members key is corrupt. The key is
    // needed only for the purge floor.
    if (error instanceof CorruptRecord && !isPurging) return [];
    throw error;
  });
  const floor = members?.value == null ? 0 : (decodeMembers(members.value).forgetting?.floor ?? 0);
  if ((await readSnapshotEpoch(store)) !== snapshotEpoch) throw resyncing();
  if (floor > 0 && !isPurging)
    throw new EpoxyError(
      "notReady",
      "the cluster began to purge tombstones during this backup: take another one",
    );
  return { keys: found, floor };
}

/**
 * The epoch of the snapshot that this replica's data came from. A resync changes it. Null during a
 * snapshot transfer.
 */
async function readSnapshotEpoch(store: Pick<Store, "read">): Promise<number | null> {
  const [ends] = await store.read("ends", [""]);
  const [replica] = await store.read("replica", [""]);
  return isReceivingSnapshot(replica) ? null : (ends?.snapshotEpoch ?? 0);
}

function resyncing(): EpoxyError {
  return new EpoxyError(
    "notReady",
    "this datacenter is resyncing its data: use another datacenter",
  );
}

type Following = {
  readonly position: string;
  readonly newest: string;
  readonly snapshotEpoch: number;
  readonly limit: number;
};

/** The changes after `position`, at most one page, and none after `newest`. */
async function changesAfter(
  store: Pick<Store, "changes" | "read">,
  { position, newest, snapshotEpoch, limit }: Following,
  limits: Limits,
) {
  const page = await store.changes(position, limit, limits.pageBytesMax);
  if (page === null && (await readSnapshotEpoch(store)) !== snapshotEpoch) throw resyncing();
  if (page === null)
    throw new EpoxyError(
      "overloaded",
      "more was written during this backup than the datacenter retains: retry under less write load, or use another datacenter",
    );
  const end = page.changes.findIndex((each) => each.position === newest);
  return end === -1 ? page.changes : page.changes.slice(0, end + 1);
}

async function entriesOf(
  store: Pick<Store, "read">,
  states: readonly (readonly [Key, KeyState | null])[],
): Promise<BackupEntry[]> {
  const leases = [...new Set(states.flatMap(([, state]) => state?.lease ?? []))];
  const found = leases.length === 0 ? [] : await store.read("lease", leases);
  return states.flatMap(([key, state]): BackupEntry[] => {
    if (state === null) return [];
    const { value, version, lease } = state;
    if (lease === undefined) return [[key, { value, version }, 0]];
    return [[key, { value, version, lease }, found[leases.indexOf(lease)]?.ttlMs ?? 0]];
  });
}
