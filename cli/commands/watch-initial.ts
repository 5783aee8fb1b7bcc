/**
 * The events that give the handler of `epoxy watch` the state after a gap, and with `--initial` at
 * the start, in a form that every handler knows already.
 */
import type {
  BatchEvent,
  Bytes,
  Client,
  KeyResponse,
  ProgressEvent,
  WatchEvent,
} from "../../epoxy-client/src/client.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { type Runtime, systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { isOutage, outageBackoff } from "../../epoxy-client/src/locks/outages.ts";
import { backoffMs } from "../../lib/retry/backoff.ts";
import { messageOf } from "../exit.ts";
import { note } from "../output.ts";
import type { HandlerEvent } from "./watch-handler.ts";

type Options = {
  readonly key: Bytes | undefined;
  /** Whether the watch has `gapFirst`, so that its first event stands for the start. */
  readonly initial?: boolean;
  readonly signal: AbortSignal;
  readonly runtime?: Runtime;
};
type State = Pick<KeyResponse, "version"> & { readonly value: KeyResponse["value"] | null };

/** As for the stream itself, the watch ends once no datacenter has responded for this long. */
const UNREACHABLE_MS = 60_000;

/**
 * A prefix gets a gap, after which a handler reads the keys. One key gets a put or a delete in
 * place of every gap, since its handler may take the value from standard input. The stream is open
 * by then, so no change is missed.
 */
export async function* withInitial(
  events: AsyncIterable<WatchEvent | BatchEvent | ProgressEvent>,
  client: Client,
  { key, initial: hasGapFirst = true, signal, runtime = systemRuntime }: Options,
): AsyncGenerator<HandlerEvent | ProgressEvent> {
  let isFirst = hasGapFirst;
  /**
   * The stream may still deliver changes up to the version that was read, which would take the
   * handler back to older values.
   */
  let readVersion = 0;
  /**
   * A lagging stream may still deliver writes from before a purge, which version 0 does not order.
   */
  let mayBePurged = false;
  const read = (): Promise<State> =>
    client
      .get(key ?? "", { mustExist: true, signal })
      .then((found) => found as KeyResponse, asAbsent);
  const readUnlessEnded = (): Promise<State | undefined> =>
    (isFirst ? read() : retryOutages(read, signal, runtime)).catch((error: unknown) => {
      if (!signal.aborted) throw error;
      return undefined;
    });
  for await (const event of events) {
    const initial = isFirst ? ({ initial: true } as const) : {};
    if (event.event === "progress" || event.event === "batch") yield event;
    else if (event.event !== "gap") {
      if (mayBePurged) {
        const state = await readUnlessEnded();
        if (state === undefined || signal.aborted) return;
        mayBePurged = state.version === 0;
      }
      if (!mayBePurged && event.data.version > readVersion) yield event;
    } else if (key === undefined) yield { ...event, ...initial };
    else {
      const state = await readUnlessEnded();
      if (state === undefined || signal.aborted) return;
      const { value, version } = state;
      readVersion = version;
      mayBePurged = version === 0;
      yield {
        event: value === null ? "delete" : "put",
        id: event.id,
        data: { key: toWire(key), value, version },
        ...initial,
      };
    }
    isFirst = false;
  }
}

/**
 * A running watch survives the loss of the quorum. A local read would need none, but could return
 * an older value than the handler has.
 */
async function retryOutages(
  read: () => Promise<State>,
  signal: AbortSignal,
  runtime: Runtime,
): Promise<State> {
  let respondedMs = runtime.nowMs();
  for (let failures = 0; ; failures++) {
    try {
      return await read();
    } catch (error) {
      if (signal.aborted || !isOutage(error, true)) throw error;
      if (error.status !== null) respondedMs = runtime.nowMs();
      if (runtime.nowMs() - respondedMs > UNREACHABLE_MS) throw error;
      if (failures === 0) note(`epoxy: waiting to read the key after a gap: ${messageOf(error)}`);
      const delayMs = backoffMs(outageBackoff, failures, runtime.random());
      await runtime.sleep(delayMs, [signal]);
    }
  }
}

/** Only the error has the version of an absent key. @throws any other error */
function asAbsent(error: unknown): State {
  if (error instanceof NothingHappened && error.code === "notFound")
    return { value: null, version: Number(error.details["version"]) };
  throw error;
}
