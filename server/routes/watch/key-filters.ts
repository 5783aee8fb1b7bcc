/** Finds the watchers of a key, at a cost that does not grow with the watchers of other keys. */
import type { Key } from "../../../protocol/types.ts";

/** Every key that it matches begins with `prefix`. */
export type KeyFilter = { readonly prefix: string; matches(key: Key): boolean };

export const ALL_KEYS: KeyFilter = { prefix: "", matches: () => true };

/** A key takes one lookup for each length that a prefix has. */
export function createFilterIndex<T extends { readonly filter: KeyFilter }>() {
  const all = new Set<T>();
  const byLength = new Map<number, Map<string, Set<T>>>();
  return {
    all: all as ReadonlySet<T>,
    add(item: T): void {
      const { prefix } = item.filter;
      const byPrefix = byLength.get(prefix.length) ?? new Map<string, Set<T>>();
      byLength.set(prefix.length, byPrefix);
      byPrefix.set(prefix, (byPrefix.get(prefix) ?? new Set<T>()).add(item));
      all.add(item);
    },
    delete(item: T): void {
      const { prefix } = item.filter;
      const byPrefix = byLength.get(prefix.length);
      const items = byPrefix?.get(prefix);
      items?.delete(item);
      if (items?.size === 0) byPrefix?.delete(prefix);
      if (byPrefix?.size === 0) byLength.delete(prefix.length);
      all.delete(item);
    },
    *matching(key: Key): Generator<T> {
      for (const [length, byPrefix] of byLength)
        for (const item of byPrefix.get(key.slice(0, length)) ?? [])
          if (item.filter.matches(key)) yield item;
    },
  };
}
