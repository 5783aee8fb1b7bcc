/**
 * One page of the console's key browser: a folder, or the matches of a search. It has the sizes of
 * values, and no values.
 */

import { type ConsulHeader, headerOf } from "../../lib/input/consul-entries.ts";
import { decodeConsulValue } from "../../lib/input/consul-value.ts";
import type { KeyEntry } from "../../proposals/api.ts";
import { FIRST_PAGE_SIZE, nextPageSize, sumOf } from "../../proposals/core/page-size.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key, LeaseId } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { type JsonBytes, keyToJson } from "../http/json.ts";

export type KeyRow =
  | { readonly kind: "folder"; readonly key: JsonBytes }
  | {
      readonly kind: "key";
      readonly key: JsonBytes;
      readonly valueBytes: number;
      readonly version: number;
      readonly lease?: LeaseId;
      readonly consul?: ConsulHeader;
    };
export type KeysPage = {
  /** In byte order. A page may have few rows, or none, before the end. */
  readonly rows: readonly KeyRow[];
  /**
   * The names that were examined. They include tombstones only while the index of live keys is
   * incomplete.
   */
  readonly scanned: number;
  /** null at the end. */
  readonly cursor: string | null;
};
/**
 * An empty `search` lists one level of folders. Any other lists the keys at all levels that contain
 * it after the prefix.
 */
export type KeysQuery = {
  readonly prefix: string;
  readonly search: string;
  readonly after: Key | null;
};

type Deps = Pick<AppDeps, "replica" | "store" | "limits">;
type Scan = {
  readonly rows: KeyRow[];
  /** Everything up to this key has been examined. */
  next: Key | null;
  scanned: number;
  records: number;
  bytes: number;
  /** How many keys the next read takes, and how many of one folder. */
  together: number;
  probe: number;
};

export const ROWS_MAX = 100;
const NAMES_MAX = 20_000;
/**
 * In a listing, most of the names that are read together may be in one folder, which is then
 * skipped.
 */
const NAMES_TOGETHER = { listing: ROWS_MAX + 1, search: 1_000 };
const PROBE_MAX = 32;

/**
 * It selects by name before it reads a record, so it loads only the listed keys and one key of each
 * folder.
 *
 * @throws EpoxyError notReady
 */
export async function keysPage(
  deps: Deps,
  query: KeysQuery,
): Promise<Omit<KeysPage, "cursor"> & { readonly next: Key | null }> {
  const scan: Scan = {
    rows: [],
    next: query.after,
    scanned: 0,
    records: 0,
    bytes: 0,
    together: FIRST_PAGE_SIZE,
    probe: 1,
  };
  const limit = query.search === "" ? NAMES_TOGETHER.listing : NAMES_TOGETHER.search;
  let isAtEnd = false;
  await assertHasData(deps);
  while (!isAtEnd && !isFull(deps, scan) && scan.scanned < NAMES_MAX) {
    const names = (await deps.store.recordIds("value", {
      prefix: query.prefix,
      after: scan.next,
      limit,
      live: true,
    })) as Key[];
    const isExhausted = await addRows(deps, query, scan, names);
    const last = names.at(-1);
    if (isExhausted && last !== undefined && last > (scan.next ?? "")) scan.next = last;
    scan.scanned += names.filter((name) => name <= (scan.next ?? "")).length;
    isAtEnd = isExhausted && names.length < limit;
  }
  // The replica may have discarded its data for a resync during the scan.
  await assertHasData(deps);
  return { rows: scan.rows, scanned: scan.scanned, next: isAtEnd ? null : scan.next };
}

/** A local read of any key fails while the replica has no complete snapshot. */
async function assertHasData({ replica }: Deps): Promise<void> {
  await replica.read("\0" as Key, "local", fixedLimits.timeoutDefaultMs);
}

function isFull({ limits }: Deps, { rows, records, bytes }: Scan): boolean {
  return rows.length >= ROWS_MAX || records >= limits.listNamesMax || bytes >= limits.pageBytesMax;
}

/** @returns false if the page was full before all names were examined */
async function addRows(
  deps: Deps,
  { prefix, search }: KeysQuery,
  scan: Scan,
  names: readonly Key[],
): Promise<boolean> {
  const wanted = lowerCase(search);
  const folderOf = (key: Key): string =>
    search === "" ? key.slice(0, key.indexOf("/", prefix.length) + 1) : "";
  // The empty key has the members of the cluster.
  let left = names.filter(
    (key) => key !== "" && lowerCase(key.slice(prefix.length)).includes(wanted),
  );
  for (; left[0] !== undefined; left = left.filter((key) => key > (scan.next ?? ""))) {
    if (isFull(deps, scan)) return false;
    const folder = folderOf(left[0]);
    const candidates = left.slice(
      0,
      folder === "" ? Math.min(scan.together, ROWS_MAX - scan.rows.length) : scan.probe,
    );
    const end = candidates.findIndex((key) => folderOf(key) !== folder);
    await readRun(deps, scan, end < 0 ? candidates : candidates.slice(0, end), folder);
  }
  return true;
}

/** @param folder the folder that has all of `keys`, or "" if they are listed themselves */
async function readRun(
  { store, limits }: Deps,
  scan: Scan,
  keys: readonly Key[],
  folder: string,
): Promise<void> {
  const states = await store.read("value", keys);
  const sizes = states.map((state) => state?.value?.byteLength ?? 0);
  scan.records += keys.length;
  scan.bytes += sumOf(sizes);
  scan.next = keys.at(-1) ?? scan.next;
  if (folder === "") {
    scan.together = nextPageSize(sizes, limits.pageBytesMax - scan.bytes);
    for (const [i, state] of states.entries())
      if (state?.value != null) scan.rows.push(keyRowOf({ ...state, key: keys[i] as Key }));
  } else if (states.some((state) => state?.value != null)) {
    scan.rows.push({ kind: "folder", key: keyToJson(folder as Key) });
    scan.next = folder.padEnd(fixedLimits.keyBytesMax, "\xff") as Key;
    scan.probe = 1;
  } else scan.probe = Math.min(2 * scan.probe, PROBE_MAX);
}

export function keyRowOf({ key, value, version, lease }: KeyEntry): KeyRow {
  const consul = value === null ? null : decodeConsulValue(value);
  const valueBytes = value?.byteLength ?? 0;
  return {
    kind: "key",
    key: keyToJson(key),
    valueBytes,
    version,
    ...(lease && { lease }),
    ...(consul && { consul: headerOf(consul) }),
  };
}

/** Only ASCII letters: the other characters of a key stand for bytes. */
function lowerCase(bytes: string): string {
  return bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}
