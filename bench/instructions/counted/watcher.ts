/** A minimal watcher of all keys, since its instructions are counted with those of the servers. */
import { connect } from "node:net";
import type { Clock } from "../../../proposals/ports.ts";
import { watchRequest } from "./requests.ts";

export type Watcher = {
  /**
   * Waits for this many events in all, and disconnects.
   * @throws Error if some are missing, which would have made the count too low
   */
  finish(expected: number): Promise<void>;
};

const EVENT = "event: put\n";
/** In virtual time. */
const TIMEOUT_MS = 5_000;
const POLL_MS = 50;

/** Resolves when the stream has begun. */
export async function startWatcher(path: string, clock: Clock): Promise<Watcher> {
  const buffer = Buffer.alloc(1024 * 1024);
  let events = 0;
  /** The end of the previous read, in which the first line of an event may have begun. */
  let tail = "";
  let onHead: ((text: string) => void) | null = null;
  function onBytes(length: number): boolean {
    const text = tail + buffer.toString("latin1", 0, length);
    for (let at = text.indexOf(EVENT); at >= 0; at = text.indexOf(EVENT, at + 1)) events++;
    tail = text.slice(1 - EVENT.length);
    onHead?.(text);
    onHead = null;
    return true;
  }
  const socket = connect({ path, onread: { buffer, callback: onBytes } });
  const head = await new Promise<string>((resolve, reject) => {
    onHead = resolve;
    socket.on("error", reject).write(watchRequest);
  });
  if (!head.startsWith("HTTP/1.1 200")) throw new Error(`the watch failed: ${head}`);
  return {
    async finish(expected) {
      const deadlineMs = clock.monotonicMs() + TIMEOUT_MS;
      while (events < expected && clock.monotonicMs() < deadlineMs) await clock.sleep(POLL_MS);
      socket.destroy();
      if (events !== expected)
        throw new Error(
          `the watcher got ${events} of ${expected} events: leave this workload out with --only`,
        );
    },
  };
}
