/**
 * Node accepts one connection in each turn of the event loop. If each new connection brings work
 * that makes a turn long, the others wait in the kernel, where admission control cannot see them.
 * A renewal on a new connection would then wait there for a minute, behind thousands of lists.
 */
import type { Server } from "node:net";
import { setImmediate } from "node:timers/promises";

/** Connections that never stop arriving delay the long work only this much. */
const WAIT_MS_MAX = 1_000;

/** @returns a function that long work awaits, so that waiting connections are accepted first */
export function acceptFirst(server: Server): () => Promise<void> | undefined {
  let hasAccepted = false;
  let accepting: Promise<void> | undefined;
  server.on("connection", () => (hasAccepted = true));

  async function accept(): Promise<void> {
    const endMs = performance.now() + WAIT_MS_MAX;
    while (hasAccepted && performance.now() < endMs) {
      hasAccepted = false;
      // Only the second one is certain to follow a poll of the sockets.
      await setImmediate();
      await setImmediate();
    }
    accepting = undefined;
  }

  return () => {
    if (hasAccepted) accepting ??= accept();
    return accepting;
  };
}
