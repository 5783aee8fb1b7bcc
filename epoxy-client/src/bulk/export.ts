/** The export that the command and the console share. */

import { createCopyFilter } from "../../../lib/input/consul-entries.ts";
import { TTL_MS } from "../../../lib/input/entry-formats.ts";
import { exportLines } from "../../../lib/input/json-lines.ts";
import { quantity } from "../../../lib/input/quantity.ts";
import type { Client, FullClient, ListOptions } from "../client.ts";
import { entryMemoryBytes } from "../core/collected.ts";
import { NothingHappened, RequestError } from "../core/errors.ts";
import type { KeyResponse, ListResponse } from "../core/types.ts";
import { mayBeHeld } from "../kv/ttl.ts";
import { isFromLearner } from "../transport/learners.ts";
import { jsonWith } from "../transport/outcome.ts";

const PAGE_ENTRIES = 1_000;
/** A snapshot may have left little of the heap, so its lines are written in small pages. */
const SNAPSHOT_PAGE_BYTES = 256 * 1024;
/** The reads of leases in flight. */
const READS_MAX = 32;

/** Without `read`, pages are linearizable until that fails, and local from then on. */
type ExportOptions = Pick<ListOptions, "prefix" | "read" | "signal"> & {
  /** Records the remaining time of each key that was written with a TTL. */
  readonly ttls?: boolean | undefined;
  /** Takes the lines of a page, and the number of keys so far. */
  onPage(lines: string, keys: number): void | Promise<void>;
};
type ExportReport = {
  readonly keys: number;
  /** The warning about a fallback to local reads; null if there was none. */
  readonly stale: string | null;
  /** Only a snapshot has one. */
  readonly position?: string;
  /** What an import of the file will not bring back. */
  readonly warnings: readonly string[];
};

export async function exportPrefix(
  client: Pick<Client, "list" | "raw">,
  options: ExportOptions,
): Promise<ExportReport> {
  const { prefix, read, signal } = options;
  let stale: string | null = null;
  async function readPage(cursor: string | undefined): Promise<ListResponse> {
    const query = { prefix, cursor, signal, limit: PAGE_ENTRIES };
    if (read === "local" || stale !== null) return client.list(query);
    try {
      // Every page needs the read barrier, because a failover or a load balancer can send it to
      // another datacenter.
      return await client.list({ ...query, read: "linearizable" });
    } catch (error) {
      if (
        read === "linearizable" ||
        !(error instanceof RequestError) ||
        error.code === "unreachable"
      )
        throw error;
      stale = `This export is stale, and may lack acknowledged writes of any age, because a linearizable read failed (${error.message}). Repeat it at a datacenter that has a quorum.`;
      return client.list(query);
    }
  }
  async function* pages(): AsyncGenerator<readonly KeyResponse[]> {
    for (let cursor: string | null | undefined; cursor !== null; ) {
      const page: ListResponse = await readPage(cursor);
      yield page.entries;
      cursor = page.cursor;
    }
  }
  return { ...(await exportPages(client, pages(), options)), stale };
}

/** Exports nothing until the snapshot is complete. It never falls back to a local read. */
export async function exportSnapshot(
  client: Pick<FullClient, "snapshot" | "raw">,
  options: ExportOptions,
): Promise<ExportReport> {
  const { prefix, read = "linearizable", signal } = options;
  const { entries, position } = await client.snapshot({ prefix, read, signal });
  async function* pages(): AsyncGenerator<readonly KeyResponse[]> {
    let start = 0;
    let bytes = 0;
    for (const [at, entry] of entries.entries()) {
      bytes += entryMemoryBytes(entry);
      if (bytes < SNAPSHOT_PAGE_BYTES && at < entries.length - 1) continue;
      yield entries.slice(start, at + 1);
      start = at + 1;
      bytes = 0;
    }
  }
  return { ...(await exportPages(client, pages(), options)), stale: null, position };
}

async function exportPages(
  client: Pick<Client, "raw">,
  pages: AsyncIterable<readonly KeyResponse[]>,
  { ttls = false, signal, onPage }: ExportOptions,
): Promise<Omit<ExportReport, "stale">> {
  const copies = createCopyFilter();
  const readTtls = createTtlReader(client, signal);
  let keys = 0;
  let leased = 0;
  for await (const page of pages) {
    const entries = page.flatMap((entry) => copies.copyOf(entry) ?? []);
    keys += entries.length;
    const ttlsMs = await readTtls(ttls ? entries : []);
    leased += entries.filter(({ lease }) => lease !== undefined && !ttlsMs.has(lease)).length;
    await onPage(exportLines(entries, ttlsMs), keys);
  }
  const why = ttls
    ? "a lease that has a holder, has ended, or has keys that the token may not read, and an import skips such keys"
    : "a TTL or a lease. Only epoxy export --ttls records TTLs, and otherwise an import skips such keys";
  const withoutTtl = `${quantity(leased, "key has", "keys have")} ${why}. To import one without a TTL, take "lease" out of its line.`;
  return { keys, warnings: [...(leased > 0 ? [withoutTtl] : []), ...copies.warnings()] };
}

/**
 * Reads the remaining time of each lease that is a TTL. A lease with a holder is left out, because
 * a copy of its key, which may be a lock, would have nobody to release it.
 */
function createTtlReader(
  client: Pick<Client, "raw">,
  signal: AbortSignal | undefined,
): (entries: readonly KeyResponse[]) => Promise<Map<string, number>> {
  // Voters are preferred, because a learner's countdowns begin again when it restarts. If none
  // responds, the remaining reads do not wait for them again.
  let hasVoter = true;

  async function readLeftMs(lease: string, preferVoter: boolean): Promise<number | undefined> {
    try {
      const response = await client.raw(`/v1/leases/${lease}?limit=1`, { signal, preferVoter });
      if (isFromLearner(response) && preferVoter) hasVoter = false;
      return jsonWith<{ leftMs: number }>("leftMs")(response)?.leftMs;
    } catch (error) {
      const code = error instanceof NothingHappened ? error.code : null;
      if (code !== "leaseNotFound" && code !== "forbidden") throw error;
      // The voter may be behind the learner that listed the key.
      return code === "leaseNotFound" && preferVoter ? readLeftMs(lease, false) : undefined;
    }
  }

  return async (entries) => {
    const leases = [
      ...new Set(entries.flatMap(({ lease }) => (mayBeHeld(lease) ? [] : (lease ?? [])))),
    ];
    const ttlsMs = new Map<string, number>();
    const read = async (lease: string): Promise<void> => {
      const leftMs = await readLeftMs(lease, hasVoter);
      if (leftMs !== undefined) ttlsMs.set(lease, Math.max(leftMs, TTL_MS.min));
    };
    for (let at = 0; at < leases.length; at += READS_MAX)
      await Promise.all(leases.slice(at, at + READS_MAX).map(read));
    return ttlsMs;
  };
}
