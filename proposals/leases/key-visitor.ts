import type { Key, KeyState } from "../../protocol/types.ts";
import { READ_TOGETHER } from "../core/page-size.ts";
import type { Store } from "../ports.ts";
import { createSemaphore } from "../semaphore.ts";

/** Calls `visit` with the local state of each key. `visit` must not retain the value. */
type KeyVisitor = (
  keys: readonly Key[],
  visit: (key: Key, state: KeyState | null) => void,
) => Promise<void>;

/**
 * A small request can name thousands of keys of 1 MiB each, so all calls share a limit on the
 * values in memory.
 */
export function createKeyVisitor(store: Pick<Store, "read">): KeyVisitor {
  const values = createSemaphore(READ_TOGETHER.most);
  const visitPage: KeyVisitor = async (keys, visit) => {
    const release = await values.acquire(keys.length);
    try {
      const states = await store.read("value", keys);
      for (const [i, key] of keys.entries()) visit(key, states[i] ?? null);
    } finally {
      release();
    }
  };
  return async (keys, visit) => {
    for (let at = 0; at < keys.length; at += READ_TOGETHER.least)
      await visitPage(keys.slice(at, at + READ_TOGETHER.least), visit);
  };
}
