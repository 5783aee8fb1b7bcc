/**
 * Bounds the bytes of all responses that wait for their clients. A small request can have a
 * response of megabytes, which stays in memory until the client has read it.
 */
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { EpoxyError } from "../../protocol/errors.ts";

/**
 * A smaller response fits into its socket's buffer. It is never refused, so large ones cannot fail
 * a write, a renewal or the reads of a lock's holder.
 */
export const COUNTED_BYTES_MIN = 64 * 1024;

export type ResponseBudget = {
  /**
   * Lets a read give up before it has loaded all that it could not send.
   * @throws EpoxyError overloaded
   */
  assertRoom(bytes: number): void;
  /**
   * Returns a function that adds bytes to what `response` holds until it is sent or aborted. It
   * must be called before the bytes are serialized, in the same tick.
   * @throws EpoxyError overloaded for a read, and outcomeUnknown for the result of a write
   */
  reserve(response: ServerResponse): (bytes: number, isRead: boolean) => void;
};

export function createResponseBudget(bytesMax: number): ResponseBudget {
  let usedBytes = 0;
  /** Node does not close the pipelined responses of a closed socket. */
  const releasesOf = new WeakMap<Socket, Set<() => void>>();

  function onEnd(response: ServerResponse, release: () => void): void {
    const { socket } = response.req;
    const releases = releasesOf.get(socket) ?? new Set();
    if (!releasesOf.has(socket))
      socket.once("close", () => {
        for (const each of releases) each();
      });
    releasesOf.set(socket, releases.add(release));
    response.once("close", () => releases.delete(release) && release());
  }

  function assertRoom(bytes: number): void {
    // Reads leave half of the room to the results of writes, which are applied by then.
    if (bytes >= COUNTED_BYTES_MIN && usedBytes + bytes > bytesMax / 2) throw tooManyResponses();
  }

  return {
    assertRoom,
    reserve(response) {
      let totalBytes = 0;
      let heldBytes = 0;
      const release = (): void => {
        usedBytes -= heldBytes;
        heldBytes = 0;
      };
      return (bytes, isRead) => {
        const wanted = totalBytes + bytes;
        if (wanted >= COUNTED_BYTES_MIN && !response.req.socket.destroyed) {
          const more = wanted - heldBytes;
          if (isRead) assertRoom(Math.max(more, COUNTED_BYTES_MIN));
          else if (usedBytes + more > bytesMax) throw resultNotSent();
          if (heldBytes === 0) onEnd(response, release);
          usedBytes += more;
          heldBytes = wanted;
        }
        totalBytes = wanted;
      };
    },
  };
}

/** It has a reason, so that its client does not slow its writes down. */
export function tooManyResponses(): EpoxyError {
  return new EpoxyError(
    "overloaded",
    "this server is reading or sending too many large responses: try again in a moment, or read fewer keys at once",
    { reason: "responseLimit", retryAfterSeconds: 1 },
  );
}

function resultNotSent(): EpoxyError {
  return new EpoxyError(
    "outcomeUnknown",
    "the write was executed, but too many large responses are waiting at this server to send its result: repeat it with the same idempotency key",
  );
}
