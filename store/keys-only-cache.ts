/**
 * Large changes without their values, by position. A search learns from them whether it has to load
 * a change at all.
 */
import type { Change, Write } from "../protocol/types.ts";

const CACHE_BYTES_MAX = 16 * 1024 * 1024;
/** About what a change and each of its writes take in memory, without the key. */
const ENTRY_BYTES = 250;
const EMPTY = new Uint8Array(0);

type KeysOnlyCache = {
  get(position: number): Change | undefined;
  add(position: number, change: Change): void;
};

/** Evicts in insertion order. */
export function createKeysOnlyCache(): KeysOnlyCache {
  const changes = new Map<number, Change>();
  let bytes = 0;
  return {
    get: (position) => changes.get(position),
    add(position, change) {
      if (changes.has(position)) return;
      for (const [at, oldest] of changes) {
        if (bytes <= CACHE_BYTES_MAX) break;
        changes.delete(at);
        bytes -= memoryOf(oldest);
      }
      const keysOnly = withoutValues(change);
      changes.set(position, keysOnly);
      bytes += memoryOf(keysOnly);
    },
  };
}

function withoutValues({ instance, writes: all, details }: Change): Change {
  const writes = all.flatMap((write): Write[] => {
    if (write.kind !== "value") return [];
    return [
      write.record?.value == null ? write : { ...write, record: { ...write.record, value: EMPTY } },
    ];
  });
  if (details === undefined) return { instance, writes };
  return {
    instance,
    writes,
    details: { ...details, deleted: details.deleted.map(({ lease }) => ({ value: null, lease })) },
  };
}

function memoryOf({ writes }: Change): number {
  return writes.reduce((sum, { id }) => sum + ENTRY_BYTES + id.length, ENTRY_BYTES);
}
