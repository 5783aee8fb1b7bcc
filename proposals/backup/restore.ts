/**
 * Writes the keys of a backup into an empty store. A bootstrap then begins a new cluster with them.
 */
import { EpoxyError } from "../../protocol/errors.ts";
import { VERSIONS_OF_A_RESTORE } from "../../protocol/members.ts";
import { restoredVersion } from "../../protocol/tokens.ts";
import type { LeaseState } from "../../protocol/types.ts";
import { MEMBERS_KEY } from "../core/context.ts";
import {
  addHash,
  DIGEST_MODULUS,
  type DigestSum,
  digestOfSum,
  hashOfLease,
  hashOfState,
} from "../core/digest.ts";
import type { Store, Transaction } from "../ports.ts";
import type { BackupEntry } from "./take.ts";

/**
 * A restore transaction ends at this many entries or this many bytes of values, whichever comes
 * first.
 */
const TOGETHER = { entries: 200, bytes: 4 * 1024 * 1024 };

export type Origin = {
  /**
   * The old cluster's token base in units of 2^32, rounded down. Backups of earlier releases have
   * only this.
   */
  readonly restores: number;
  readonly tokenBase?: number;
  /** The version floor of purged tombstones (TOMBSTONES 10). Null if the cluster does not purge. */
  readonly floor: number | null;
};

export type RestoreOptions = {
  /**
   * Every fencing token of the new cluster is higher than this, whatever the clock says
   * (LEASES 16).
   */
  readonly tokensAbove?: number;
  /** Added to the version of every key and to the floor (LEASES 17). */
  readonly bumpVersions?: number;
};

export type Target = RestoreOptions & {
  readonly store: Store;
  /** Names the store in messages. */
  readonly place: string;
  readonly incarnation: string;
  /** Called with the number of keys written so far. */
  readonly onProgress: (keys: number) => void;
};

/**
 * Writes the entries and compares the digest at the end. A server refuses to start on a store whose
 * restore did not finish.
 *
 * @returns the number of keys
 * @throws EpoxyError badRequest when the store is not empty
 */
export async function restoreKeys(
  all: AsyncGenerator<BackupEntry, Origin>,
  { store, place, incarnation, onProgress, tokensAbove = 0, bumpVersions = 0 }: Target,
): Promise<number> {
  await refuseUsed(store, place);
  let keys = 0;
  let digest = 0n;
  const groups = together(all);
  let next = await groups.next();
  for (; next.done !== true; next = await groups.next()) {
    const entries = next.value.map(
      ([key, state, ttlMs]): BackupEntry => [
        key,
        { ...state, version: state.version + bumpVersions },
        ttlMs,
      ],
    );
    const put = await putAll(store, entries, place);
    keys += put.isNew;
    digest = (digest + put.digest) % DIGEST_MODULUS;
    onProgress(keys);
  }
  if ((await store.digest()) !== digest)
    throw new EpoxyError(
      "internal",
      `the digest of what was written to ${place} does not fit: empty it and restore again`,
    );
  const { restores, tokenBase = 0, floor } = next.value;
  const version = restoredVersion(
    Math.max(restores * VERSIONS_OF_A_RESTORE, tokenBase, tokensAbove),
  );
  // The incarnation record is written last. If it is missing, a server knows that the restore did
  // not finish.
  await store.transact((tx) => {
    refuseNamed(tx, place);
    tx.put({
      kind: "value",
      id: MEMBERS_KEY,
      record: { value: null, version, ...(floor !== null && { note: floor + bumpVersions }) },
    });
    tx.put({ kind: "disk", id: "", record: { incarnation } });
  });
  return keys;
}

async function* together(
  all: AsyncGenerator<BackupEntry, Origin>,
): AsyncGenerator<readonly BackupEntry[], Origin> {
  let entries: BackupEntry[] = [];
  let bytes = 0;
  let next = await all.next();
  for (; next.done !== true; next = await all.next()) {
    entries.push(next.value);
    bytes += next.value[1].value?.length ?? 0;
    if (entries.length < TOGETHER.entries && bytes < TOGETHER.bytes) continue;
    yield entries;
    entries = [];
    bytes = 0;
  }
  if (entries.length > 0) yield entries;
  return next.value;
}

/** @returns how many of the keys were not there before, and what the entries add to the digest */
function putAll(
  store: Store,
  entries: readonly BackupEntry[],
  place: string,
): Promise<{ readonly isNew: number; readonly digest: bigint }> {
  const options = { priority: () => "write" as const };
  return store.transact((tx) => {
    refuseNamed(tx, place);
    tx.need(() =>
      entries.flatMap(([id, { lease }]) => [
        { kind: "value", id },
        ...(lease === undefined ? [] : [{ kind: "lease", id: lease } as const]),
      ]),
    );
    const sum: DigestSum = [0, 0, 0, 0];
    let isNew = 0;
    for (const [id, record, ttlMs] of entries) {
      const before = tx.get("value", id);
      if (before === null) isNew++;
      addHash(sum, hashOfState(id, before), -1);
      addHash(sum, hashOfState(id, record), 1);
      tx.put({ kind: "value", id, record });
      if (record.lease === undefined || ttlMs === 0 || tx.get("lease", record.lease) !== null)
        continue;
      // No holder can renew it in the new cluster, so it expires after its TTL and its keys are
      // deleted.
      const lease: LeaseState = { ttlMs, renewals: 0 };
      addHash(sum, hashOfLease(record.lease, lease), 1);
      tx.put({ kind: "lease", id: record.lease, record: lease });
    }
    return { isNew, digest: digestOfSum(sum) };
  }, options);
}

async function refuseUsed(store: Store, place: string): Promise<void> {
  await store.transact((tx) => refuseNamed(tx, place));
  const entries = await store.scanState({ after: null, limit: 1 });
  if (entries.length > 0) throw used(place);
}

/**
 * Called again in each transaction, since a server may have been started on this store in the
 * meantime.
 */
function refuseNamed(tx: Transaction, place: string): void {
  if (tx.get("replica", "") !== null || tx.get("disk", "") !== null) throw used(place);
}

function used(place: string): EpoxyError {
  return new EpoxyError("badRequest", `${place} is not empty: a restore needs an empty one`);
}
