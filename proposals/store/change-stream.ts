/** Reads the change stream (proposals/store/README.md, "The change stream"). One change can have `encodedBytesMax`. */
import { EpoxyError } from "../../protocol/errors.ts";
import type { Change } from "../../protocol/types.ts";
import type { BackwardPage, Store } from "../ports.ts";
import { createSemaphore } from "../semaphore.ts";
import { REPLACED } from "./attempt.ts";
import { type Backend, type BackendReads, LARGE_CHANGE_BYTES, NO_ENTRIES } from "./backend.ts";
import { createKeysOnlyCache } from "./keys-only-cache.ts";
import type { RecordCodec } from "./record-codec.ts";

type ChangeStream = Pick<Store, "changes" | "changesBackFrom" | "lastChange" | "oldestChange">;

export function createChangeStream(backend: BackendReads, codec: RecordCodec, session: Backend["session"]): ChangeStream {
  const readBack = createBackwardReader(backend, codec, session);
  return {
    async changes(after, limit, bytesMax = Number.MAX_SAFE_INTEGER) {
      const position = after === "" ? 0 : parsePosition(after);
      const { entries, last } = await backend.entries({ from: position + 1, step: 1, limit, bytesMax });
      const changes = decodeAll(codec, entries).map((change, i) => ({ position: writePosition(position + 1 + i), change }));
      return changes.length === 0 && last !== position ? null : { changes };
    },
    changesBackFrom: async (position, page) => readBack(parsePosition(position), page),
    lastChange: async () => writePosition((await backend.entries(NO_ENTRIES)).last),
    async oldestChange() {
      const [first, { last }] = await Promise.all([backend.firstPosition(), backend.entries(NO_ENTRIES)]);
      // The stream of a replica that has joined begins with the mark of its snapshot. Growing steps also outrun concurrent trimming.
      for (let skipped = 0; first + skipped <= last; skipped = 2 * skipped + 1) {
        const [change] = await readBack(first + skipped, { limit: 1, bytesMax: 1, needsValues: () => false });
        if (change !== undefined) return change;
      }
      return null;
    },
  };
}

/** All searches of a process take turns, so together they load one page at a time. */
function createBackwardReader(backend: BackendReads, codec: RecordCodec, session: Backend["session"]) {
  const turns = createSemaphore(1);
  let cache = createKeysOnlyCache();
  let cachedIn: number | null = null;
  let readers = 0;
  /** The last large change that was loaded, for the readers that are waiting. */
  let shared: { readonly position: number; readonly change: Change } | null = null;

  async function read(from: number, { limit, bytesMax, needsValues }: BackwardPage): Promise<Change[]> {
    // The database of another session may have been rolled back, and have reused positions.
    if (cachedIn === null || cachedIn !== session()) [cache, cachedIn, shared] = [createKeysOnlyCache(), session(), null];
    const keysOnly = cache.get(from);
    if (keysOnly !== undefined && from >= (await backend.firstPosition())) {
      if (!needsValues(keysOnly)) return [keysOnly];
      if (shared?.position === from) return [shared.change];
    }
    let count = 1;
    while (count < limit && cache.get(from - count) === undefined) count++;
    const { entries } = await backend.entries({ from, step: -1, limit: count, bytesMax });
    const changes = decodeAll(codec, entries);
    for (const [i, change] of changes.entries()) {
      if ((entries[i] as Uint8Array).length < LARGE_CHANGE_BYTES) continue;
      shared = { position: from - i, change };
      cache.add(from - i, change);
    }
    return changes;
  }

  return async (from: number, page: BackwardPage): Promise<Change[]> => {
    readers++;
    const release = await turns.acquire(1);
    try {
      return await read(from, page);
    } finally {
      if (--readers === 0) shared = null;
      release();
    }
  };
}

/** Stops at a corrupt entry, and at the mark of a snapshot. */
function decodeAll(codec: RecordCodec, entries: readonly Uint8Array[]): Change[] {
  const changes: Change[] = [];
  for (const bytes of entries) {
    const change = bytes.length === REPLACED.length ? null : codec.decodeChange(bytes);
    if (change === null) break;
    changes.push(change);
  }
  return changes;
}

/** The position of a stream entry as Redis writes it. Here the first part is always 0, and the second counts up. */
export function writePosition(position: number): string {
  return `0-${position}`;
}

export function parsePosition(text: string): number {
  const match = /^0-(\d{1,15})$/.exec(text);
  if (match === null) throw new EpoxyError("badRequest", `not a position in the changes: ${JSON.stringify(text.slice(0, 40))}`);
  return Number(match[1]);
}
