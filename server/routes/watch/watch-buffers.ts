/**
 * Limits the memory for events that the watchers of this process have not read yet, for all of them
 * together.
 */
import type { ServerResponse } from "node:http";
import type { Limits } from "../../../protocol/limits.ts";

export type WatchBuffers = ReturnType<typeof createWatchBuffers>;

/**
 * A text for several watchers counts once, since they share it. Above the limit, the connection
 * that has waited longest is closed.
 */
export function createWatchBuffers(limits: Limits) {
  const waiting = new Map<ServerResponse, readonly Buffer[]>();
  const readers = new Map<Buffer, number>();
  let bytes = 0;
  const remove = (out: ServerResponse) => {
    for (const text of waiting.get(out) ?? []) {
      const left = (readers.get(text) ?? 0) - 1;
      if (left > 0) readers.set(text, left);
      else if (readers.delete(text)) bytes -= text.length;
    }
    waiting.delete(out);
  };
  const add = (out: ServerResponse, texts: readonly Buffer[]) => {
    waiting.set(out, texts);
    for (const text of texts) {
      if (!readers.has(text)) bytes += text.length;
      readers.set(text, (readers.get(text) ?? 0) + 1);
    }
    // One change with its previous values may exceed the limit. Its watchers would be closed at
    // every retry, and never get past it.
    const pageBytes = texts.reduce((sum, { length }) => sum + length, 0);
    for (const slowest of waiting.keys()) {
      if (bytes <= Math.max(limits.watchUnreadBytesMax, pageBytes)) return;
      slowest.destroy();
      remove(slowest);
    }
  };
  return { add, remove };
}
