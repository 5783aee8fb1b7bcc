/** `epoxy watch --initial`: an event for the state at the start, in a form that every handler knows already. */
import {
  type Bytes,
  type Client,
  type KeyResponse,
  NothingHappened,
  type ProgressEvent,
  toWire,
  type WatchEvent,
} from "../../epoxy-client/src/client.ts";
import type { HandlerEvent } from "./watch-handler.ts";

/**
 * A prefix gets a gap, after which a handler reads the keys. One key gets a put or a delete, since its handler may take the value from
 * standard input. The stream is open by then, so no change is missed.
 *
 * @param events a watch with `gapFirst`
 */
export async function* withInitial(
  events: AsyncIterable<WatchEvent | ProgressEvent>,
  client: Client,
  { key, signal }: { readonly key: Bytes | undefined; readonly signal: AbortSignal },
): AsyncGenerator<HandlerEvent | ProgressEvent> {
  let isFirst = true;
  /** The stream may still deliver changes up to the version that was read, which would take the handler back to older values. */
  let readVersion = 0;
  for await (const event of events) {
    if (!isFirst) {
      if (event.event === "gap") readVersion = 0;
      if (event.event === "gap" || event.event === "progress" || event.data.version > readVersion) yield event;
    } else if (key === undefined) yield { event: "gap", id: event.id, data: null, initial: true };
    else {
      const { value, version } = await client.get(key, { mustExist: true }).then((found) => found as KeyResponse, asAbsent);
      if (signal.aborted) return;
      readVersion = version;
      yield { event: value === null ? "delete" : "put", id: event.id, data: { key: toWire(key), value, version }, initial: true };
    }
    isFirst = false;
  }
}

/** Only the error has the version of an absent key. @throws any other error */
function asAbsent(error: unknown): { readonly value: null; readonly version: number } {
  if (error instanceof NothingHappened && error.code === "notFound") return { value: null, version: Number(error.details["version"]) };
  throw error;
}
