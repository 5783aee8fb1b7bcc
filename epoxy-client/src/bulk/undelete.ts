/**
 * Finds deleted keys and restores them, for `epoxy undelete`, `epoxy list --deleted` and the
 * console. It is no method of the client. The tombstones say which keys are deleted, and one search
 * of the change stream finds their last values.
 */

import type { Client } from "../client.ts";
import { areSame, fromWire, queryOf, toShortWire, type WireBytes } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import type { CommandJson } from "../core/types.ts";
import { isLock } from "../history/is-lock.ts";
import { parseJsonBody } from "../transport/outcome.ts";

export type Selection = {
  readonly name: WireBytes;
  readonly isPrefix: boolean;
  /** Leaves out the keys whose deletion was proposed before this time. */
  readonly sinceMs?: number | undefined;
  /** `linearizable` includes every delete that was acknowledged before, in any datacenter. */
  readonly read: "local" | "linearizable";
  readonly signal?: AbortSignal | undefined;
};

/** Why a key is not restored. Each text follows the key's name. */
export const obstacles = {
  lock: "belonged to a lock",
  lease: "had a lease",
  unknown: "has no recorded value",
  changed: "was written again meanwhile",
  purged: "has a purged tombstone, so its value stays in the spool",
} as const;
export type DeletedKey = {
  readonly key: WireBytes;
  /** That of the tombstone. */
  readonly version: number;
  /** null: the change stream no longer has the deletion. */
  readonly atMs: number | null;
  readonly value: WireBytes | null;
  readonly obstacle: keyof typeof obstacles | null;
};
export type DeletedPage = {
  /** The newest first. Those that the change stream no longer has come last. */
  readonly keys: readonly DeletedKey[];
  /**
   * How far back the search has come, and how far the datacenter's change stream reaches. null: it
   * has no change with a time.
   */
  readonly searchedToMs: number | null;
  readonly reachMs: number | null;
  /** On the last page: the keys without a recorded value whose names did not fit into memory. */
  readonly unnamed: number;
};

type Reader = Pick<Client, "raw">;
type Ask = <T>(path: string, query: Record<string, WireBytes>) => Promise<T>;
type Tombstone = { readonly key: WireBytes; readonly version: number };
type TombstonesResponse = {
  readonly entries: readonly (Tombstone & { readonly deleted?: true })[];
  readonly cursor: string | null;
};
type DeletionsResponse = {
  readonly deletions: readonly (Tombstone & {
    readonly value: WireBytes | null;
    readonly lease?: string;
    readonly atMs: number;
  })[];
  readonly cursor: string | null;
  readonly searchedToMs?: number;
  readonly oldestMs?: number;
};

/**
 * The memory for the names of tombstones, and what one takes besides its characters. It has room
 * for about 100,000 short keys.
 */
const namesBytes = { max: 16 * 1024 * 1024, each: 128 };
const pageKeys = 1_000;
const requestCharactersMax = 3 * 1024 * 1024;

/** Yields a page for each request, so the caller can show progress. @throws RequestError */
export async function* findDeleted(
  client: Reader,
  selection: Selection,
  bytesMax = namesBytes.max,
): AsyncGenerator<DeletedPage> {
  const { name, isPrefix, sinceMs = 0, signal } = selection;
  const ask = atOneEndpoint(client, signal);
  let { unfound, unnamed } = await tombstonesOf(ask, selection, bytesMax);
  const hasAllNames = unnamed === 0;
  let searchedToMs: number | null = null;
  let oldestMs: number | null = null;
  let reachMs: number | null = null;
  for (let cursor: string | null = ""; cursor !== null; ) {
    const page: DeletionsResponse = await ask("/v1/deletions", {
      [isPrefix ? "prefix" : "key"]: name,
      cursor,
    });
    cursor = page.cursor;
    oldestMs = page.oldestMs ?? oldestMs;
    searchedToMs = page.searchedToMs ?? searchedToMs;
    // The search may end before the oldest change, at a snapshot or a corrupt change.
    reachMs = cursor === null ? searchedToMs : (oldestMs ?? searchedToMs);
    const keys = page.deletions.flatMap(({ key, version, atMs, value, lease }): DeletedKey[] => {
      if (!unfound.delete(JSON.stringify(key))) {
        // It was deleted after the call began.
        if (hasAllNames) return [];
        unnamed--;
      }
      const obstacle = isLock({ key, value, lease })
        ? "lock"
        : lease !== undefined
          ? "lease"
          : value === null
            ? "unknown"
            : null;
      // Clocks can be set back, so an older time does not end the search.
      return atMs < sinceMs ? [] : [{ key, version, atMs, value, obstacle }];
    });
    yield { keys, searchedToMs, reachMs, unnamed: 0 };
    if (hasAllNames && unfound.size === 0) return;
  }
  if (reachMs !== null && reachMs < sinceMs) return;
  const keys = Array.from(
    unfound.values(),
    ({ key, version }): DeletedKey => ({
      key,
      version,
      atMs: null,
      value: null,
      obstacle: "unknown",
    }),
  );
  for (let at = 0; at < keys.length; at += pageKeys)
    yield { keys: keys.slice(at, at + pageKeys), searchedToMs, reachMs, unnamed: 0 };
  if (unnamed > 0) yield { keys: [], searchedToMs, reachMs, unnamed };
}

async function tombstonesOf(ask: Ask, { name, isPrefix, read }: Selection, bytesMax: number) {
  const unfound = new Map<string, Tombstone>();
  let unnamed = 0;
  let bytes = 0;
  const query = {
    prefix: name,
    tombstones: "true",
    keysOnly: "true",
    limit: String(isPrefix ? pageKeys : 1),
  };
  for (let cursor: string | null = ""; cursor !== null; ) {
    // The first page waits for the writes of the whole prefix.
    const page: TombstonesResponse = await ask("/v1/kv", {
      ...query,
      cursor,
      read: cursor === "" ? read : "local",
    });
    for (const { key, version, deleted } of page.entries) {
      if (deleted !== true || !(isPrefix || areSame(key, name))) continue;
      const id = JSON.stringify(key);
      bytes += namesBytes.each + 2 * id.length;
      if (bytes <= bytesMax) unfound.set(id, { key, version });
      else unnamed++;
    }
    cursor = isPrefix ? page.cursor : null;
  }
  return { unfound, unnamed };
}

/**
 * Another datacenter may not have executed the deletes yet, and would take their values for
 * unknown. So a failover ends the search.
 */
function atOneEndpoint(client: Reader, signal: AbortSignal | undefined): Ask {
  let first: string | undefined;
  return async <T>(path: string, query: Record<string, WireBytes>) => {
    const response = await client.raw(`${path}?${queryOf(query)}`, { signal });
    const { endpoint } = response;
    first ??= endpoint;
    const json = parseJsonBody(response);
    if (endpoint === first && json !== undefined) return json as T;
    const message =
      endpoint === first
        ? `the response of ${endpoint} is not JSON: check the address, and any proxy before it`
        : `the search for deleted keys failed over from ${first} to ${endpoint}, which has another change stream: start it again`;
    throw new NothingHappened({
      code: "unreachable",
      message,
      status: null,
      endpoint,
      details: {},
    });
  };
}

/**
 * Restores the keys of one page that have no obstacle. Each write expects the version of the
 * tombstone, and not only absence, because the key may have been written and deleted again.
 *
 * @returns the keys that are not restored. @throws RequestError
 */
export async function undeletePage(
  client: Pick<Client, "propose">,
  keys: readonly DeletedKey[],
  signal?: AbortSignal,
): Promise<DeletedKey[]> {
  const left = keys.filter(({ obstacle }) => obstacle !== null);
  const wanted = keys.filter(({ obstacle }) => obstacle === null);
  const short = (bytes: WireBytes) => toShortWire(fromWire(bytes));
  const commands = wanted.map(
    ({ key, version, value }) =>
      ({
        kind: "checkAndSet",
        key: short(key),
        expectVersion: version,
        newValue: short(value ?? ""),
      }) as const,
  );
  let count = commands.length;
  for (let at = 0; at < commands.length; ) {
    const part = commands.slice(at, at + count);
    const response = await proposeUnlessTooLarge(client, part, signal);
    if (response === null) count = Math.ceil(part.length / 2);
    for (const { ok } of response?.results ?? []) {
      const key = wanted[at++] as DeletedKey;
      if (!ok) left.push({ ...key, obstacle: "changed" });
    }
  }
  return left;
}

/**
 * A condition that is not met returns the current value, so the results may be too large although
 * the request is not.
 */
async function proposeUnlessTooLarge(
  client: Pick<Client, "propose">,
  commands: readonly CommandJson[],
  signal: AbortSignal | undefined,
) {
  const canSplit = commands.length > 1;
  if (canSplit && JSON.stringify(commands).length > requestCharactersMax) return null;
  return client.propose(commands, { signal }).catch((error: unknown) => {
    if (canSplit && error instanceof NothingHappened && error.status === 413) return null;
    throw error;
  });
}
