import type { FastifyReply, FastifyRequest } from "fastify";
import type { Clock } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";

/** A burst of large messages from an older build is over by then. */
const WAIT_MS = 1_000;

/**
 * Bounds the memory that unauthenticated senders can fill. Version 0.1.0 sends no body hash, so its
 * signature can be verified only after the whole body is read. A FIFO semaphore would not do,
 * because a heartbeat must not queue behind a large body, and a waiter must be able to give up.
 *
 * @returns a function that waits until there is capacity for a request's body.
 * @throws EpoxyError notReady if there is none within WAIT_MS, after which peers retry
 */
export function createUnverifiedBodyLimit(clock: Pick<Clock, "monotonicMs" | "after">) {
  let bytes = 0;
  const waiting = new Set<() => void>();
  return async ({ headers }: FastifyRequest, { raw }: FastifyReply): Promise<void> => {
    const size = Math.min(
      Number(headers["content-length"] ?? Number.POSITIVE_INFINITY),
      fixedLimits.peerMessageBytesMax,
    );
    const untilMs = clock.monotonicMs() + WAIT_MS;
    while (bytes + size > fixedLimits.unprovenBytesMax && !raw.destroyed) {
      const leftMs = untilMs - clock.monotonicMs();
      if (leftMs <= 0)
        throw new EpoxyError(
          "notReady",
          "too many messages are on their way here whose senders have not shown yet that they have the secret",
        );
      await new Promise<void>((resolve) => {
        const wake = () => {
          cancelTimer();
          waiting.delete(wake);
          resolve();
        };
        const cancelTimer = clock.after(leftMs, wake);
        waiting.add(wake);
      });
    }
    // The response has closed already, so nothing would release the bytes.
    if (raw.destroyed) return;
    bytes += size;
    raw.once("close", () => {
      bytes -= size;
      for (const wake of [...waiting]) wake();
    });
  };
}
