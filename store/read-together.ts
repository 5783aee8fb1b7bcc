/**
 * Read coalescing. Concurrent reads share one command, because a command costs more than the
 * records that it reads.
 */
type Read = (names: readonly string[]) => Promise<(Uint8Array | null)[]>;

/**
 * The maximum number of names per command. Values may be large, and the reply must arrive within
 * the command's timeout.
 */
const NAMES_MAX = 100;

/**
 * Calls `read` once for all calls of the same tick, with duplicate names removed. Every name is
 * read after it was requested.
 */
export function readTogether(read: Read): Read {
  let places = new Map<string, number>();
  let found: Promise<(Uint8Array | null)[]> | null = null;
  return async (names) => {
    if (names.length === 0) return [];
    if (found === null || places.size + names.length > NAMES_MAX) {
      const batch = new Map<string, number>();
      places = batch;
      found = Promise.resolve().then(() => {
        if (places === batch) found = null;
        return read([...batch.keys()]);
      });
    }
    const mine = names.map((name) => {
      const place = places.get(name) ?? places.size;
      places.set(name, place);
      return place;
    });
    const all = await found;
    return mine.map((place) => all[place] ?? null);
  };
}
