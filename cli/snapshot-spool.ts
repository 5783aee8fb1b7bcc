/**
 * Reads a snapshot of any size. Its pages scan the keys in order, and also carry the changes to
 * keys that were scanned before. A large scan waits in a temporary file, so memory grows only with
 * the keys that change meanwhile.
 */
import type { FileHandle } from "node:fs/promises";
import { tmpdir } from "node:os";
import { type ReadSnapshot, smallPagesOf } from "../admin/bulk/export.ts";
import { checkHeap, entryMemoryBytes } from "../epoxy-client/src/core/collected.ts";
import { type SnapshotEntry, sortKeyOf } from "../epoxy-client/src/watch/snapshot.ts";
import { whyUnreadable } from "../lib/input/unreadable.ts";
import { CommandError } from "./exit.ts";
import { openTemporaryFile } from "./temporary-file.ts";

type Page = readonly SnapshotEntry[];
/** A page in memory, or its place in the file. */
type Kept = Page | { readonly position: number; readonly length: number };

/** A smaller export needs no writable folder. */
const MEMORY_BYTES_MAX = 32 * 2 ** 20;

export function createSnapshotSpool(memoryBytesMax = MEMORY_BYTES_MAX) {
  const emptyScan = () => ({
    file: undefined as FileHandle | undefined,
    fileBytes: 0,
    pages: [] as Kept[],
    bytes: 0,
    lastName: "",
    changes: new Map<string, SnapshotEntry>(),
  });
  let scan = emptyScan();

  async function discard(): Promise<void> {
    await scan.file?.close();
    scan = emptyScan();
  }

  async function onPage(entries: Page, isFirst: boolean): Promise<void> {
    if (isFirst) await discard();
    const scanned: SnapshotEntry[] = [];
    for (const entry of entries) {
      const name = sortKeyOf(entry.key);
      if (name <= scan.lastName) scan.changes.set(name, entry);
      else {
        scanned.push(entry);
        scan.lastName = name;
        scan.bytes += entryMemoryBytes(entry);
      }
    }
    checkHeap(() => "the keys that changed during the export", scan.changes);
    scan.pages.push(scan.bytes <= memoryBytesMax ? scanned : await store(scanned));
  }

  async function store(page: Page): Promise<Kept> {
    const bytes = Buffer.from(JSON.stringify(page));
    try {
      scan.file ??= await openTemporaryFile();
      await scan.file.appendFile(bytes);
    } catch (error) {
      const where = `a copy of the export in ${tmpdir()} (TMPDIR names another folder)`;
      throw new CommandError(`${where}: ${whyUnreadable(error)}`);
    }
    scan.fileBytes += bytes.length;
    return { position: scan.fileBytes - bytes.length, length: bytes.length };
  }

  async function load(kept: Kept): Promise<Page> {
    if (!("position" in kept)) return kept;
    const bytes = Buffer.alloc(kept.length);
    await scan.file?.read(bytes, 0, kept.length, kept.position);
    return JSON.parse(bytes.toString());
  }

  /** No change is to a key after the last scanned one. */
  async function* merge(): AsyncGenerator<Page> {
    const descending = [...scan.changes].sort(([a], [b]) => (a < b ? 1 : -1));
    for (const kept of scan.pages) {
      const merged: SnapshotEntry[] = [];
      for (const entry of await load(kept)) {
        const name = sortKeyOf(entry.key);
        for (let next = descending.at(-1); next && next[0] <= name; next = descending.at(-1)) {
          merged.push(next[1]);
          descending.pop();
        }
        if (!scan.changes.has(name)) merged.push(entry);
      }
      yield* smallPagesOf(merged.filter(({ deleted }) => !deleted));
    }
  }

  const read: ReadSnapshot = async (client, selection) => {
    const { position } = await client.snapshot({ ...selection, onPage });
    return { pages: merge(), position };
  };
  return { read, close: discard };
}
