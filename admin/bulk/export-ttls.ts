/** Reads the TTLs of an export. */

import type { Client } from "../../epoxy-client/src/client.ts";
import { queryOf } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { KeyResponse } from "../../epoxy-client/src/core/types.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";
import { isFromLearner } from "../../epoxy-client/src/transport/learners.ts";
import { jsonWith } from "../../epoxy-client/src/transport/outcome.ts";
import { TTL_MS } from "../../lib/input/entry-formats.ts";

type Lease = { readonly id: string; readonly leftMs: number };
type LeasePage = { readonly leases: readonly Lease[]; readonly cursor: string | null };

/** The reads of leases in flight. */
const READS_MAX = 64;
/** Above this many leases, listing all of the cluster's is faster than reading each. */
const MANY_LEASES = 256;
const PAGE_LEASES = "1000";

/**
 * Returns a function that finds the time that each key's TTL had left at `takenAtMs`, by its lease.
 * A lease with a holder is left out, because a copy of its key, which may be a lock, would have
 * nobody to release it.
 */
export function createTtlReader(
  client: Pick<Client, "get" | "raw">,
  takenAtMs: number,
  signal: AbortSignal | undefined,
): (entries: readonly KeyResponse[]) => Promise<Map<string, number>> {
  // Voters are preferred, because a learner's countdowns begin again when it restarts. If none
  // responds, the remaining reads do not wait for them again.
  let hasVoter = true;
  let wanted = 0;
  let listed: ReadonlyMap<string, number> | undefined;

  const ttlOf = ({ leftMs }: Lease): number =>
    Math.min(Math.max(leftMs + Date.now() - takenAtMs, TTL_MS.min), TTL_MS.max);

  /** @returns undefined if the lease has ended, or the token may not read it */
  async function request<Body extends object>(
    path: string,
    field: keyof Body & string,
    preferVoter = hasVoter,
  ): Promise<Body | undefined> {
    try {
      const response = await client.raw(path, { signal, preferVoter });
      if (isFromLearner(response) && preferVoter) hasVoter = false;
      return jsonWith<Body>(field)(response);
    } catch (error) {
      const code = error instanceof NothingHappened ? error.code : null;
      if (code !== "leaseNotFound" && code !== "forbidden") throw error;
      // The voter may be behind the learner that listed the key.
      return code === "leaseNotFound" && preferVoter ? request(path, field, false) : undefined;
    }
  }

  /** The result is empty for a token that may not list leases. */
  async function listAll(): Promise<Map<string, number>> {
    const ttlsMs = new Map<string, number>();
    for (let cursor: string | null | undefined; cursor !== null; ) {
      const path: string = `/v1/leases?${queryOf({ limit: PAGE_LEASES, cursor })}`;
      const page: LeasePage | undefined = await request<LeasePage>(path, "leases");
      for (const lease of page?.leases ?? [])
        if (!mayBeHeld(lease.id)) ttlsMs.set(lease.id, ttlOf(lease));
      cursor = page?.cursor ?? null;
    }
    return ttlsMs;
  }

  async function readOne(id: string, key: KeyResponse["key"]): Promise<number | undefined> {
    const read = (lease: string) => request<Lease>(`/v1/leases/${lease}?limit=1`, "leftMs");
    const lease = await read(id);
    if (lease !== undefined) return ttlOf(lease);
    // A later `put` with a TTL releases the key's previous lease, although the key lives on.
    const next = (await client.get(key, { read: "local", signal }))?.lease;
    const successor =
      next === undefined || next === id || mayBeHeld(next) ? undefined : await read(next);
    return successor && ttlOf(successor);
  }

  return async (entries) => {
    const keys = new Map<string, KeyResponse["key"]>();
    for (const { lease, key } of entries)
      if (lease !== undefined && !mayBeHeld(lease)) keys.set(lease, key);
    wanted += keys.size;
    if (wanted > MANY_LEASES) listed ??= await listAll();
    const ttlsMs = new Map<string, number>();
    const unread = keys.entries();
    const work = async (): Promise<void> => {
      for (const [lease, key] of unread) {
        const ttlMs = listed?.get(lease) ?? (await readOne(lease, key));
        if (ttlMs !== undefined) ttlsMs.set(lease, ttlMs);
      }
    };
    await Promise.all(Array.from({ length: READS_MAX }, work));
    return ttlsMs;
  };
}
