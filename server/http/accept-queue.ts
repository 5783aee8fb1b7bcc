/**
 * Node accepts one connection in each turn of the event loop. If each new connection brings work
 * that makes a turn long, the others wait in the kernel, where admission control cannot see them.
 * A renewal on a new connection would then wait there for a minute, behind thousands of lists.
 */
import type { Server } from "node:net";
import type { Clock } from "../../proposals/ports.ts";

/** Connections that never stop arriving delay the long work only this much. */
const WAIT_MS_MAX = 1_000;

/** @returns a function that long work awaits, so that waiting connections are accepted first */
export function acceptFirst(server: Server, clock: Clock): () => Promise<void> | undefined {
  let hasAccepted = false;
  let accepting: Promise<void> | undefined;
  server.on("connection", () => (hasAccepted = true));

  async function accept(): Promise<void> {
    const endMs = clock.monotonicMs() + WAIT_MS_MAX;
    while (hasAccepted && clock.monotonicMs() < endMs) {
      hasAccepted = false;
      // Only the second turn is certain to follow a poll of the sockets.
      await new Promise<void>((resolve) => clock.afterTurn(() => clock.afterTurn(resolve)));
    }
    accepting = undefined;
  }

  return () => {
    if (hasAccepted) accepting ??= accept();
    return accepting;
  };
}
