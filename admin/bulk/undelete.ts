/**
 * Finds deleted keys and restores them, for `epoxy undelete`, `epoxy list --deleted` and the
 * console. It is no method of the client. The tombstones say which keys are deleted, and one search
 * of the change stream finds their last values, and the keys whose tombstones were purged.
 */

import type { Client } from "../../epoxy-client/src/client.ts";
import {
  areSame,
  fromWire,
  queryOf,
  toShortWire,
  type WireBytes,
} from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import type { CommandJson, ProposalResponse } from "../../epoxy-client/src/core/types.ts";
import { isLock } from "../../epoxy-client/src/history/is-lock.ts";
import type { WriteOptions } from "../../epoxy-client/src/kv/commands.ts";
import { parseJsonBody } from "../../epoxy-client/src/transport/outcome.ts";
import { keyOfHour, serverTimeOf } from "../../epoxy-client/src/transport/request-keys.ts";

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
  purged: "has a purged tombstone",
} as const;
export type DeletedKey = {
  readonly key: WireBytes;
  /** That of the tombstone, or 0 if it was purged. */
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
  /**
   * The purged keys that were left out so far, because their names did not fit into memory. A key
   * may count twice.
   */
  readonly purged: number;
  /**
   * When a linearizable search began, by the cluster's clocks. It lets `undeletePage` restore
   * purged keys.
   */
  readonly beganMs: number | null;
};

type Reader = Pick<Client, "raw">;
type Query = Record<string, WireBytes>;
type Ask = <T>(path: string, query: Query) => Promise<T & { readonly timeMs: number | null }>;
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
  readonly withPurged?: boolean;
};

/**
 * The memory for the names of tombstones, and what one takes besides its characters. It has room
 * for about 100,000 short keys. A cluster that purges needs as much again for the keys found.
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
  const { isPrefix, sinceMs = 0, signal } = selection;
  const ask = atOneEndpoint(client, signal);
  let { unfound, unnamed } = await tombstonesOf(ask, selection, bytesMax);
  const hasAllNames = unnamed === 0;
  const occurrenceOf = createOccurrences(bytesMax);
  let oldestMs: number | null = null;
  let progress: Omit<DeletedPage, "keys"> = {
    searchedToMs: null,
    reachMs: null,
    unnamed: 0,
    purged: 0,
    beganMs: null,
  };
  for await (const page of deletionPages(ask, selection)) {
    oldestMs = page.oldestMs ?? oldestMs;
    const searchedToMs = page.searchedToMs ?? progress.searchedToMs;
    // The search may end before the oldest change, at a snapshot or a corrupt change.
    const reachMs = page.cursor === null ? searchedToMs : (oldestMs ?? searchedToMs);
    let purged = progress.purged;
    const keys = page.deletions.flatMap(({ key, version, atMs, value, lease }): DeletedKey[] => {
      const id = JSON.stringify(key);
      // Without a tombstone, the server cannot tell a key's last deletion from its earlier ones.
      const occurrence = page.withPurged === true ? occurrenceOf(id) : "first";
      if (occurrence === "repeated") return [];
      if (!unfound.delete(id) && version > 0) {
        // It was deleted after the call began.
        if (hasAllNames) return [];
        unnamed--;
      }
      // Clocks can be set back, so an older time does not end the search.
      if (atMs < sinceMs) return [];
      if (version === 0 && occurrence === "unknown") {
        purged++;
        return [];
      }
      return [{ key, version, atMs, value, obstacle: obstacleOf({ key, version, value, lease }) }];
    });
    progress = { searchedToMs, reachMs, unnamed: 0, purged, beganMs: page.beganMs };
    yield { keys, ...progress };
    // Nothing else names the purged keys, so their search takes the whole stream.
    const mayHaveMore = page.withPurged === true && (isPrefix || page.deletions.length === 0);
    if (hasAllNames && unfound.size === 0 && !mayHaveMore) return;
  }
  if (progress.reachMs !== null && progress.reachMs < sinceMs) return;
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
    yield { keys: keys.slice(at, at + pageKeys), ...progress };
  if (unnamed > 0) yield { keys: [], ...progress, unnamed };
}

function obstacleOf(
  deletion: Tombstone & { value: WireBytes | null; lease: string | undefined },
): DeletedKey["obstacle"] {
  if (isLock(deletion)) return "lock";
  if (deletion.lease !== undefined) return "lease";
  if (deletion.value === null) return "unknown";
  return deletion.version === 0 ? "purged" : null;
}

/** Says whether a name has occurred before. That is unknown once the names fill their memory. */
function createOccurrences(bytesMax: number): (id: string) => "first" | "repeated" | "unknown" {
  const seen = new Set<string>();
  let bytes = 0;
  return (id) => {
    if (seen.has(id)) return "repeated";
    bytes += namesBytes.each + 2 * id.length;
    if (bytes > bytesMax) return "unknown";
    seen.add(id);
    return "first";
  };
}

/**
 * The pages have purged keys only while all earlier ones had them, so that none misses a deletion.
 */
async function* deletionPages(
  ask: Ask,
  { name, isPrefix, read }: Selection,
): AsyncGenerator<DeletionsResponse & Pick<DeletedPage, "beganMs">> {
  let withPurged = true;
  let beganMs: number | null = null;
  for (let cursor: string | null = ""; cursor !== null; ) {
    const query: Query = { [isPrefix ? "prefix" : "key"]: name, cursor };
    const forPurged: Query = { purged: "true", ...(cursor === "" && { read }) };
    const page: DeletionsResponse & { timeMs: number | null } = await ask<DeletionsResponse>(
      "/v1/deletions",
      withPurged ? { ...query, ...forPurged } : query,
    );
    if (cursor === "" && read === "linearizable") beganMs = page.timeMs;
    withPurged = page.withPurged === true;
    cursor = page.cursor;
    yield { ...page, beganMs };
  }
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
    const page: TombstonesResponse = await ask<TombstonesResponse>("/v1/kv", {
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
  return async <T>(path: string, query: Query) => {
    const response = await client.raw(`${path}?${queryOf(query)}`, { signal });
    const { endpoint } = response;
    first ??= endpoint;
    const json = parseJsonBody(response);
    if (endpoint === first && json !== undefined)
      return { ...(json as T), timeMs: serverTimeOf(response.headers) };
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
 * A purged key has version 0 again once such a later deletion is purged too, which takes a day. So
 * its write has an idempotency key that expires within two hours of the search
 * (spec/KEYS.md, "Purged keys").
 *
 * @param beganMs that of the search. Without it, no purged key is restored
 * @returns the keys that are not restored. @throws RequestError
 */
export async function undeletePage(
  client: Pick<Client, "propose">,
  keys: readonly DeletedKey[],
  signal?: AbortSignal,
  beganMs: number | null = null,
  runtime = systemRuntime,
): Promise<DeletedKey[]> {
  const isWanted = ({ obstacle }: DeletedKey) =>
    obstacle === null || (obstacle === "purged" && beganMs !== null);
  const left = keys.filter((key) => !isWanted(key));
  const wanted = keys.filter(isWanted);
  const expiringMs = wanted.some(({ obstacle }) => obstacle === "purged") ? beganMs : null;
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
    const idempotencyKey =
      expiringMs === null ? undefined : keyOfHour(expiringMs, runtime.randomId());
    const response = await tryToPropose(client, part, { signal, idempotencyKey });
    if (response === "expired")
      return [...left, ...(await undeletePage(client, wanted.slice(at), signal))];
    if (response === "tooLarge") count = Math.ceil(part.length / 2);
    else
      for (const result of response.results) {
        const key = wanted[at++] as DeletedKey;
        const isPurged = "version" in result && result.version === 0;
        if (!result.ok) left.push({ ...key, obstacle: isPurged ? "purged" : "changed" });
      }
  }
  return left;
}

/**
 * Restores one key of a search that may be local or old. A purged key is searched for again, and is
 * restored only if that deletion is still its last change.
 *
 * @returns why the key is not restored, or null. @throws RequestError
 */
export async function undeleteKey(
  client: Pick<Client, "raw" | "get" | "propose">,
  deleted: DeletedKey,
): Promise<DeletedKey["obstacle"]> {
  const [left] = await undeletePage(client, [deleted]);
  if (left?.obstacle !== "purged") return left?.obstacle ?? null;
  const selection = { name: deleted.key, isPrefix: false, read: "linearizable" } as const;
  for await (const { keys, beganMs } of findDeleted(client, selection)) {
    const [last] = keys;
    if (last === undefined) continue;
    if (last.atMs !== deleted.atMs || !areSame(last.value ?? "", deleted.value ?? ""))
      return "changed";
    return (await undeletePage(client, keys, undefined, beganMs))[0]?.obstacle ?? null;
  }
  return (await client.get(deleted.key)) === null ? "unknown" : "changed";
}

/**
 * A condition that is not met returns the current value, so the results may be too large although
 * the request is not.
 */
async function tryToPropose(
  client: Pick<Client, "propose">,
  commands: readonly CommandJson[],
  options: WriteOptions,
): Promise<ProposalResponse | "tooLarge" | "expired"> {
  const canSplit = commands.length > 1;
  if (canSplit && JSON.stringify(commands).length > requestCharactersMax) return "tooLarge";
  return client.propose(commands, options).catch((error: unknown) => {
    if (!(error instanceof NothingHappened)) throw error;
    if (canSplit && error.status === 413) return "tooLarge";
    if (options.idempotencyKey !== undefined && error.code === "idempotencyKeyExpired")
      return "expired";
    throw error;
  });
}
