/**
 * Loads records into the cache on a miss. The loads of one tick are batched, and a record has at
 * most one load in flight, which all callers share. A loaded record never replaces a cached one,
 * which may be a newer write of this process.
 */

import type { RecordRef } from "../proposals/ports.ts";
import type { RecordKind } from "../protocol/types.ts";
import type { Backend } from "./backend.ts";
import { type Cache, type CacheEntry, heldBytes } from "./cache.ts";
import { recordName } from "./keys.ts";
import type { RecordCodec } from "./record-codec.ts";

/** Limits for one command, whose whole reply must arrive within the command's timeout. */
const NAMES_MAX = 1_000;
const MEGABYTES_MAX = 128;
/** The largest size of one record, in megabytes. */
const MEGABYTES: Partial<Record<RecordKind, number>> = { value: 1, idempotency: 4, instance: 4 };
const ABSENT = { tag: null, record: null };

type Wanted = {
  readonly ref: RecordRef;
  readonly name: string;
  resolve(entry: CacheEntry): void;
  reject(error: unknown): void;
};
export type Loader = {
  /** The record as the backend has it. @throws CorruptRecord, EpoxyError notReady */
  load(ref: RecordRef): Promise<CacheEntry>;
  /** Records loaded so far. */
  count(): number;
};

export function createLoader({
  backend,
  codec,
  cache,
}: {
  readonly backend: Backend;
  readonly codec: RecordCodec;
  readonly cache: Cache;
}): Loader {
  const inFlight = new Map<string, Promise<CacheEntry>>();
  let wanted: Wanted[] = [];
  let count = 0;

  async function loadTogether(batch: readonly Wanted[]): Promise<void> {
    let found: (Uint8Array | null)[];
    try {
      found = await backend.read(batch.map(({ name }) => name));
    } catch (error) {
      for (const { name, reject } of batch) {
        inFlight.delete(name);
        reject(error);
      }
      return;
    }
    count += batch.length;
    for (const [i, one] of batch.entries()) {
      const { ref, name, resolve, reject } = one;
      inFlight.delete(name);
      try {
        const entry = entryOf(one, found[i] ?? null);
        // A transaction of this process may have put a newer record in the cache meanwhile.
        if (cache.get(ref.kind, ref.id) === undefined) cache.set(ref.kind, ref.id, entry);
        resolve(entry);
      } catch (error) {
        reject(error);
      }
    }
  }
  function entryOf({ ref, name }: Wanted, bytes: Uint8Array | null): CacheEntry {
    const { tag, record } = bytes === null ? ABSENT : codec.decode({ kind: ref.kind, name }, bytes);
    const held = heldBytes(ref.kind, name, record, bytes?.length ?? 0);
    return { tag, record, bytes: held, confirmed: true, builtOn: null, hash: null, generation: 0 };
  }
  /** Sends one command after the other, because the timeout of each begins when it is sent. */
  async function flush(): Promise<void> {
    const all = wanted;
    wanted = [];
    while (all.length > 0) await loadTogether(all.splice(0, firstOf(all)));
  }
  return {
    load(ref) {
      const name = recordName(ref.kind, ref.id);
      const before = inFlight.get(name);
      if (before !== undefined) return before;
      const promise = new Promise<CacheEntry>((resolve, reject) => {
        if (wanted.length === 0) queueMicrotask(() => void flush());
        wanted.push({ ref, name, resolve, reject });
      });
      inFlight.set(name, promise);
      return promise;
    },
    count: () => count,
  };
}

/** How many of these are read by the next command. */
function firstOf(all: readonly Wanted[]): number {
  let megabytes = 0;
  const end = all.findIndex(({ ref }, i) => {
    megabytes += MEGABYTES[ref.kind] ?? 0;
    return i === NAMES_MAX || megabytes > MEGABYTES_MAX;
  });
  return end < 0 ? all.length : end;
}
