/**
 * The state of one key in the serving datacenter, kept current by a watch, and conditional writes
 * to it.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../../epoxy-client/src/core/errors.ts";
import { type KeyState, readState, replace } from "../../../epoxy-client/src/history/replace.ts";
import { useSession } from "../../core/session.ts";
import { useIdempotencyKey } from "../../core/use-idempotency-key.ts";
import { useLoad } from "../../core/use-load.ts";
import { useWatch, type WatchState } from "../../core/use-watch.ts";

export type { KeyState };
export type LiveKey = {
  readonly key: WireBytes;
  readonly state: KeyState | undefined;
  readonly error: unknown;
  readonly watch: WatchState;
  /**
   * Writes the value, or deletes the key for null, if the key is still as in `base`. The key keeps
   * its lease.
   *
   * @returns null, or the key's state if there is a conflict
   * @throws RequestError. After `OutcomeUnknown`, a call with the same arguments uses the same
   *   idempotency key
   */
  write(base: KeyState, value: WireBytes | null): Promise<KeyState | null>;
};

/** A key may change thousands of times a second. */
const RENDER_EVERY_MS = 200;
const POLL_MS = 2_000;

/** The component must be mounted again for another key. */
export function useKey(key: WireBytes): LiveKey {
  const { client } = useSession();
  const [state, setState] = useState<KeyState>();
  const newest = useRef<KeyState | undefined>(undefined);
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  const withIdempotencyKey = useIdempotencyKey();
  useEffect(() => () => clearTimeout(timer.current), []);
  const render = (): void => {
    clearTimeout(timer.current);
    timer.current = undefined;
    setState(newest.current);
  };
  const advance = (next: KeyState): void => {
    if (next.version > (newest.current?.version ?? -1)) newest.current = next;
  };
  const refresh = async (signal?: AbortSignal): Promise<KeyState> => {
    const before = newest.current;
    const found = await readState(client, key, { read: "local", signal });
    // Purging a tombstone lowers the version, so a read also replaces a higher version unless it
    // raced with an event.
    if (newest.current === before) newest.current = found;
    else advance(found);
    render();
    return found;
  };
  const { data: loaded, error, reload } = useLoad(refresh, []);
  const watch = useWatch({ key }, ({ event, data }) => {
    if (event === "gap") return reload();
    advance(data);
    timer.current ??= setTimeout(render, RENDER_EVERY_MS);
  });
  // A removed replica refuses watches, and a read that failed after a gap leaves the state stale
  // although the stream is open.
  const isPolling = watch.error !== null || error !== null;
  useEffect(() => {
    const poll = isPolling ? setTimeout(reload, POLL_MS) : undefined;
    return () => clearTimeout(poll);
  }, [isPolling, loaded, error]);
  const write: LiveKey["write"] = async (base, value) => {
    // A dialog may stay open while the tombstone is purged, so an absent key only has to be absent
    // still.
    const expected = base.value === null ? { value: null, version: 0 } : base;
    try {
      const written = await withIdempotencyKey([base.version, value], (idempotencyKey) =>
        replace(client, key, expected, value, { idempotencyKey }),
      );
      advance(written);
      render();
      return null;
    } catch (failure) {
      if (!(failure instanceof NothingHappened)) throw failure;
      if (failure.code !== "preconditionFailed" && failure.code !== "leaseNotFound") throw failure;
      // The response has the other value, but not its lease.
      const current = await refresh();
      if (current.version === base.version) throw failure;
      return current;
    }
  };
  return { key, state, error, watch, write };
}
