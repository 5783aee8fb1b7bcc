/**
 * Reads the change stream (store/README.md, "The change stream"). One change can have
 * `encodedBytesMax`.
 */

import { parsePosition, writePosition } from "../proposals/core/position.ts";
import type { BackwardPage, Store } from "../proposals/ports.ts";
import { createSemaphore } from "../proposals/semaphore.ts";
import type { Change, InstanceId } from "../protocol/types.ts";
import { GAP, REPLACED } from "./attempt.ts";
import { type Backend, type BackendReads, LARGE_CHANGE_BYTES, NO_ENTRIES } from "./backend.ts";
import { createKeysOnlyCache } from "./keys-only-cache.ts";
import type { RecordCodec } from "./record-codec.ts";

type ChangeStream = Pick<
  Store,
  "changes" | "changesBackFrom" | "lastChange" | "oldestChange" | "isTrimmed"
>;
/** `defer` continues later in the event loop. A store in memory has none. */
export type StreamPorts = Pick<Backend, "session"> & {
  readonly defer: ((run: () => void) => void) | undefined;
};

export function createChangeStream(
  reads: BackendReads,
  codec: RecordCodec,
  { session, defer }: StreamPorts,
): ChangeStream {
  const backend = defer === undefined ? reads : withYield(reads, defer);
  const readBack = createBackwardReader(backend, codec, session);
  return {
    async changes(after, limit, bytesMax = Number.MAX_SAFE_INTEGER) {
      const position = after === "" ? 0 : parsePosition(after);
      const { entries, last } = await backend.entries({
        from: position + 1,
        step: 1,
        limit,
        bytesMax,
      });
      const changes = decodeAll(codec, entries).map((change, i) => ({
        position: writePosition(position + 1 + i),
        change,
      }));
      return changes.length === 0 && last !== position ? null : { changes };
    },
    changesBackFrom: async (position, page) => readBack(parsePosition(position), page),
    lastChange: async () => writePosition((await backend.entries(NO_ENTRIES)).last),
    isTrimmed: async (position) => parsePosition(position) < (await backend.firstPosition()),
    async oldestChange() {
      const [first, { last }] = await Promise.all([
        backend.firstPosition(),
        backend.entries(NO_ENTRIES),
      ]);
      return findFirst(
        first,
        last,
        async (at) => (await readBack(at, { limit: 1, bytesMax: 1, needsValues: () => false }))[0],
      );
    },
  };
}

/**
 * Receiving a large change and decoding it each copy all its bytes, so votes get a turn of the
 * event loop between the two.
 */
function withYield(reads: BackendReads, defer: (run: () => void) => void): BackendReads {
  return {
    ...reads,
    async entries(range) {
      const page = await reads.entries(range);
      // After I/O, the first deferred call still runs before sockets are polled again.
      if (page.entries.some(({ length }) => length >= LARGE_CHANGE_BYTES))
        await new Promise<void>((resume) => defer(() => defer(resume)));
      return page;
    },
  };
}

/**
 * An exponential search for the first change. It skips the marks of a snapshot at the start of a
 * stream, and outruns concurrent trimming.
 */
async function findFirst(
  first: number,
  last: number,
  changeAt: (position: number) => Promise<Change | undefined>,
): Promise<Change | null> {
  let found: Change | null = null;
  let low = first;
  let high = last;
  while (low <= high) {
    const at: number =
      found === null
        ? Math.min(high, low + Math.max(0, low - first - 1))
        : Math.floor((low + high) / 2);
    const change = await changeAt(at);
    if (change === undefined) low = at + 1;
    else {
      found = change;
      high = at - 1;
    }
  }
  return found;
}

/** All searches of a process take turns, so together they load one page at a time. */
function createBackwardReader(
  backend: BackendReads,
  codec: RecordCodec,
  session: Backend["session"],
) {
  const turns = createSemaphore(1);
  let cache = createKeysOnlyCache();
  let cachedIn: number | null = null;
  /**
   * The last large change whose values were needed. Its next page, or the rollback of its next key,
   * would load it again.
   */
  let shared: { readonly position: number; readonly change: Change } | null = null;

  async function read(
    from: number,
    { limit, bytesMax, needsValues }: BackwardPage,
  ): Promise<Change[]> {
    // The database of another session may have been rolled back, and have reused positions.
    if (cachedIn === null || cachedIn !== session()) {
      cache = createKeysOnlyCache();
      cachedIn = session();
      shared = null;
    }
    const keysOnly = cache.get(from);
    if (keysOnly !== undefined && from >= (await backend.firstPosition())) {
      if (!needsValues(keysOnly)) return [keysOnly];
      if (shared?.position === from) return [shared.change];
    }
    let count = 1;
    while (count < limit && cache.get(from - count) === undefined) count++;
    const { entries } = await backend.entries({ from, step: -1, limit: count, bytesMax });
    const changes = decodeAll(codec, entries, NO_CHANGE);
    for (const [i, change] of changes.entries()) {
      if ((entries[i] as Uint8Array).length < LARGE_CHANGE_BYTES) continue;
      cache.add(from - i, change);
      if (needsValues(change)) shared = { position: from - i, change };
    }
    return changes;
  }

  return async (from: number, page: BackwardPage): Promise<Change[]> => {
    const release = await turns.acquire(1);
    try {
      return await read(from, page);
    } finally {
      release();
    }
  };
}

/** Stands for a gap in a search, which counts the entries to know its position. */
const NO_CHANGE: Change = { instance: 0 as InstanceId, writes: [] };

/** Stops at a corrupt entry, at the mark of a snapshot, and at a gap unless `gap` replaces it. */
function decodeAll(
  codec: RecordCodec,
  entries: readonly Uint8Array[],
  gap: Change | null = null,
): Change[] {
  const changes: Change[] = [];
  for (const bytes of entries) {
    if (bytes.length === REPLACED.length) break;
    const change = bytes.length === GAP.length ? gap : codec.decodeChange(bytes);
    if (change === null) break;
    changes.push(change);
  }
  return changes;
}
