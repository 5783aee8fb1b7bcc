/** The export that the command and the console share. */

import { createCopyFilter } from "../../../input/consul-entries.ts";
import { exportLines } from "../../../input/json-lines.ts";
import { quantity } from "../../../input/quantity.ts";
import type { Client, FullClient, ListOptions } from "../client.ts";
import { RequestError } from "../core/errors.ts";
import type { KeyResponse, ListResponse } from "../core/types.ts";

const PAGE_ENTRIES = 1_000;
/** The lines of this many of the largest values still fit in one string. */
const SNAPSHOT_PAGE_ENTRIES = 32;

/** Without `read`, pages are linearizable until that fails, and local from then on. */
type ExportOptions = Pick<ListOptions, "prefix" | "read" | "signal"> & {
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
  client: Pick<Client, "list">,
  { prefix, read, signal, onPage }: ExportOptions,
): Promise<ExportReport> {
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
  return { ...(await exportPages(pages(), onPage)), stale };
}

/** Exports nothing until the snapshot is complete. It never falls back to a local read. */
export async function exportSnapshot(
  client: Pick<FullClient, "snapshot">,
  { prefix, read = "linearizable", signal, onPage }: ExportOptions,
): Promise<ExportReport> {
  const { entries, position } = await client.snapshot({ prefix, read, signal });
  async function* pages(): AsyncGenerator<readonly KeyResponse[]> {
    for (let at = 0; at < entries.length; at += SNAPSHOT_PAGE_ENTRIES)
      yield entries.slice(at, at + SNAPSHOT_PAGE_ENTRIES);
  }
  return { ...(await exportPages(pages(), onPage)), stale: null, position };
}

async function exportPages(
  pages: AsyncIterable<readonly KeyResponse[]>,
  onPage: ExportOptions["onPage"],
): Promise<Omit<ExportReport, "stale">> {
  const copies = createCopyFilter();
  let keys = 0;
  let leased = 0;
  for await (const page of pages) {
    const entries = page.flatMap((entry) => copies.copyOf(entry) ?? []);
    keys += entries.length;
    leased += entries.filter(({ lease }) => lease !== undefined).length;
    await onPage(exportLines(entries), keys);
  }
  const withoutTtl = `${quantity(leased, "key has", "keys have")} a TTL or a lease. An export does not record TTLs, and an import skips such keys. To import one without a TTL, take "lease" out of its line.`;
  return { keys, warnings: [...(leased > 0 ? [withoutTtl] : []), ...copies.warnings()] };
}
