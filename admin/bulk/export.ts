/** The export that the command and the console share. */

import type { FullClient, ListOptions } from "../../epoxy-client/src/client.ts";
import { entryMemoryBytes } from "../../epoxy-client/src/core/collected.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { KeyResponse, ListResponse } from "../../epoxy-client/src/core/types.ts";
import { createCopyFilter } from "../../lib/input/consul-entries.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { exportHeader, exportTrailer } from "../formats/export-frames.ts";
import { exportLines } from "../formats/json-lines.ts";
import { createTtlReader } from "./export-ttls.ts";

const PAGE_ENTRIES = 1_000;
/** A snapshot may have left little of the heap, so its lines are written in small pages. */
const SNAPSHOT_PAGE_BYTES = 256 * 1024;

type Exporter = Pick<FullClient, "get" | "list" | "raw" | "snapshot">;
type Selection = Pick<ListOptions, "prefix" | "read" | "signal">;
type ExportOptions = Selection & {
  /** false: the keys are listed page by page, in constant memory, and may tear a transaction. */
  readonly snapshot?: boolean | undefined;
  /** Default: the snapshot is held in memory. */
  readonly readSnapshot?: ReadSnapshot;
  /** Takes the next lines of the file, and the number of keys so far. */
  onPage(lines: string, keys: number): void | Promise<void>;
};
type ExportReport = {
  readonly keys: number;
  /** Only a snapshot has one. */
  readonly position: string | undefined;
  /** What an import of the file will not bring back. */
  readonly warnings: readonly string[];
};
type Pages = {
  readonly pages: Iterable<readonly KeyResponse[]> | AsyncIterable<readonly KeyResponse[]>;
  readonly position?: string;
};
export type ReadSnapshot = (client: Exporter, selection: Selection) => Promise<Pages>;

/** A failure leaves a header without a trailer, which an import refuses. @throws RequestError */
export async function exportPrefix(
  client: Exporter,
  { prefix, read = "linearizable", signal, snapshot = true, ...given }: ExportOptions,
): Promise<ExportReport> {
  const { readSnapshot = readIntoMemory, onPage } = given;
  const takenAtMs = Date.now();
  await onPage(exportHeader(takenAtMs), 0);
  const selection = { prefix, read, signal };
  const { pages, position }: Pages = snapshot
    ? await readSnapshot(client, selection).catch(withWayOut)
    : { pages: listPages(client, selection) };
  const copies = createCopyFilter();
  const readTtls = createTtlReader(client, takenAtMs, signal);
  let keys = 0;
  let leased = 0;
  for await (const page of pages) {
    const entries = page.flatMap((entry) => copies.copyOf(entry) ?? []);
    keys += entries.length;
    const ttlsMs = await readTtls(entries);
    leased += entries.filter(({ lease }) => lease !== undefined && !ttlsMs.has(lease)).length;
    await onPage(exportLines(entries, ttlsMs), keys);
  }
  await onPage(exportTrailer(keys, read === "local"), keys);
  const withoutTtl = `${quantity(leased, "key has", "keys have")} a lease that has a holder, has ended, or has keys that the token may not read, and an import skips such keys. To import one without a TTL, take "lease" out of its line.`;
  return { keys, position, warnings: [...(leased > 0 ? [withoutTtl] : []), ...copies.warnings()] };
}

/**
 * Every page has its own read barrier, because a failover or a load balancer can send it to another
 * datacenter.
 */
async function* listPages(
  client: Exporter,
  selection: Selection,
): AsyncGenerator<readonly KeyResponse[]> {
  for (let cursor: string | null | undefined; cursor !== null; ) {
    const page: ListResponse = await client.list({ ...selection, cursor, limit: PAGE_ENTRIES });
    yield page.entries;
    cursor = page.cursor;
  }
}

async function readIntoMemory(client: Exporter, selection: Selection): Promise<Pages> {
  const { entries, position } = await client.snapshot(selection);
  return { pages: smallPagesOf(entries), position };
}

export function* smallPagesOf(entries: readonly KeyResponse[]): Generator<readonly KeyResponse[]> {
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

/** A list has no size limit, and its pages may come from several datacenters. */
function withWayOut(error: unknown): never {
  if (!(error instanceof NothingHappened) || (error.code !== "tooLarge" && error.status !== 412))
    throw error;
  const message = `${error.message}. epoxy export --no-snapshot reads page by page instead, but may have a part of a concurrent transaction`;
  throw new NothingHappened({ ...error, message }, { cause: error });
}
