/** Makes it safe to press a button again after an unknown outcome. */
import { useRef } from "preact/hooks";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { hexOf } from "../../lib/input/bytes.ts";

type WithKey = <T>(request: unknown, send: (idempotencyKey: string) => Promise<T>) => Promise<T>;

/** The same `request`, a JSON value, keeps its idempotency key until its outcome is known. */
export function useIdempotencyKey(): WithKey {
  const unresolved = useRef<{ readonly identity: string; readonly key: string } | null>(null);
  return async (request, send) => {
    const identity = JSON.stringify(request);
    const earlier = unresolved.current?.identity === identity ? unresolved.current : null;
    // Not `randomUUID`, which a page that is served over plain HTTP lacks.
    unresolved.current = earlier ?? {
      identity,
      key: hexOf(crypto.getRandomValues(new Uint8Array(16))),
    };
    try {
      const result = await send(unresolved.current.key);
      unresolved.current = null;
      return result;
    } catch (error) {
      // A retry that was refused says nothing about the earlier attempt, unless it is that
      // attempt's recorded result.
      if (
        error instanceof NothingHappened &&
        (earlier === null || error.code === "preconditionFailed")
      )
        unresolved.current = null;
      throw error;
    }
  };
}
