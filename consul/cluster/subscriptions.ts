/**
 * Listeners by key and by prefix. Finding those of a key takes one lookup for each distinct prefix
 * length, however many there are.
 */
import { isListed } from "../rules/records.ts";

export type Range = { readonly name: string; readonly isPrefix: boolean };

export type Subscriptions<Listener> = {
  /** @returns a function that removes the listener */
  add(range: Range, listener: Listener): () => void;
  matching(key: string): Iterable<Listener>;
  all(): Iterable<Listener>;
};

export function createSubscriptions<Listener>(): Subscriptions<Listener> {
  /**
   * By the length of the prefix, and then by name. Single keys have the length Infinity, so they
   * match only the whole key.
   */
  const byLength = new Map<number, Map<string, Set<Listener>>>();
  return {
    add({ name, isPrefix }, listener) {
      const length = isPrefix ? name.length : Infinity;
      const byName = byLength.get(length) ?? new Map<string, Set<Listener>>();
      const listeners = byName.get(name) ?? new Set<Listener>();
      byLength.set(length, byName.set(name, listeners.add(listener)));
      return () => {
        listeners.delete(listener);
        if (listeners.size === 0) byName.delete(name);
        if (byName.size === 0) byLength.delete(length);
      };
    },
    *matching(key) {
      for (const [length, byName] of byLength) {
        const name = key.slice(0, length);
        if (isListed(name, key)) yield* byName.get(name) ?? [];
      }
    },
    *all() {
      for (const byName of byLength.values())
        for (const listeners of byName.values()) yield* listeners;
    },
  };
}
