/**
 * Logs that a peer takes messages but no stream. The fallback to HTTP requests works, so nothing
 * else would show the extra CPU cost.
 */
import type { Logger } from "../../proposals/ports.ts";
import { STREAM_PATH, STREAM_PROTOCOL } from "./paths.ts";

/**
 * One failure proves nothing: the peer may have come up between the attempt and the next message.
 */
const FAILURES_MIN = 2;

export type StreamWarning = {
  opened(): void;
  failedToOpen(reason: string): void;
  /** The outcome of a message that was sent to the peer by either transport. */
  delivered(hasResponse: boolean): void;
};

/** @param peer names the peer in the log */
export function createStreamWarning(log: Logger, peer: string): StreamWarning {
  let failures = 0;
  let lastReason = "";
  let hasWarned = false;
  return {
    opened() {
      if (hasWarned) log.info({}, `the stream to ${peer} is in use again`);
      failures = 0;
      hasWarned = false;
    },
    failedToOpen(reason) {
      failures++;
      lastReason = reason;
    },
    delivered(hasResponse) {
      // A peer that is down fails both ways, and is logged as unreachable.
      if (!hasResponse) failures = 0;
      if (failures < FAILURES_MIN || hasWarned) return;
      hasWarned = true;
      log.warn(
        { error: lastReason },
        `no stream can be opened to ${peer}, so each message is an HTTP request, which takes more CPU. A proxy probably does not pass on the upgrade to ${STREAM_PROTOCOL} at ${STREAM_PATH}: see docs/operating/proxies.md`,
      );
    },
  };
}
