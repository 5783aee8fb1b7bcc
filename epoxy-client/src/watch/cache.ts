/**
 * A live cache of all keys with a prefix. It watches one datacenter, and lists the keys after each
 * gap. If that datacenter fails or is partitioned, the cache resyncs from another one, and serves
 * its old contents until then.
 */

import { backoffMs, type JitteredBackoff } from "../../../lib/retry/backoff.ts";
import { areSame, type Bytes, toBytes, toWire, type WireBytes } from "../core/bytes.ts";
import { checkHeap, entryMemoryBytes } from "../core/collected.ts";
import { NothingHappened } from "../core/errors.ts";
import { checkOptions, type Names } from "../core/options.ts";
import { startReadTimeout } from "../core/read-timeout.ts";
import type { BatchEvent, KeyResponse } from "../core/types.ts";
import { onAbort } from "../core/waiting.ts";
import { type CallOptions, callNames, callOptionsOf } from "../kv/commands.ts";
import { pinnedTo } from "../transport/endpoints.ts";
import { mostInformative } from "../transport/outcome.ts";
import { badTimeout, type Transport } from "../transport/transport.ts";
import { isRejection, readCachePage } from "./cache-pages.ts";
import { driftShare, watchBatches } from "./watch.ts";

export type CacheOptions = CallOptions & {
  /**
   * Called after each change of a cached key, when the cache has the whole transaction. null: the
   * key is absent.
   */
  readonly change?: ChangeListener | undefined;
  /**
   * Called when a server rejects the running cache, for example because its token was revoked, or
   * with `tooLarge` when the cache has filled the heap. The cache keeps its keys and retries, and
   * `ageMs()` grows. It is called once until the cache is up to date again. Default: a warning on
   * the console.
   */
  readonly error?: ((error: Error) => void) | undefined;
};
export type Cache = {
  /** The cached key. This makes no request. */
  get(key: Bytes | WireBytes): KeyResponse | null;
  /** All cached keys, in no particular order. */
  entries(): IterableIterator<KeyResponse>;
  /**
   * The staleness bound: the cache has every write that was acknowledged, anywhere, more than this
   * many milliseconds ago. It grows while no datacenter confirms progress.
   */
  ageMs(): number;
  end(): void;
};

type ChangeListener = (now: KeyResponse | null, before: KeyResponse | null) => void;
type Keys = Map<string, KeyResponse>;

const cacheNames: Names<CacheOptions> = { ...callNames, change: true, error: true };
/**
 * A datacenter sends a progress event each second. After `progress` ms without one, the cache fails
 * over. `open` is the timeout for opening the stream. Both apply only if there is another endpoint.
 */
const timeoutsMs = { open: 2_000, progress: 5_000 };
const reconnectBackoff: JitteredBackoff = { firstMs: 200, maxMs: 5_000, jitter: "equal" };

export function createCaches(transport: Transport) {
  const { runtime } = transport;
  /**
   * Loads all keys with this prefix, and follows their changes until the client is closed, `end` is
   * called or the signal is aborted. Resolves when the cache has every write that was acknowledged
   * before the call.
   * @throws NothingHappened if a request is refused, or if the cache is not complete after
   *   `timeoutMs`
   */
  return async function cache(
    prefix: Bytes | WireBytes,
    options: CacheOptions = {},
  ): Promise<Cache> {
    checkOptions("cache", options, cacheNames);
    toBytes(prefix, "prefix");
    const { timeoutMs = transport.timeoutMs, signal } = callOptionsOf(options);
    if (Number.isNaN(Number(timeoutMs))) throw badTimeout(timeoutMs);
    // The lists use the client's timeout, so with an invalid one the cache could never load.
    if (!Number.isFinite(transport.timeoutMs)) throw badTimeout(transport.timeoutMs);
    const over = new AbortController();
    const end = () => over.abort();
    const signals = [transport.closed, ...(signal === undefined ? [] : [signal])];
    if (signals.some(({ aborted }) => aborted)) throw ended();
    const subscriptions = signals.map((each) => onAbort(each, end));
    const contents = createContents(options.change);
    const whole = new Promise<void>((resolve, reject) => {
      const errors: Keeping["errors"] = new Map();
      const cancel = runtime.after(timeoutMs, () => reject(late(timeoutMs, errors)));
      let state: "loading" | "current" | "rejected" = "loading";
      const finish = (error?: unknown) => {
        cancel();
        if (error === undefined) resolve();
        else if (state === "loading") return reject(error);
        else if (state === "current")
          callUser(() => (options.error ?? warnOfRejection(prefix))(error as Error));
        state = error === undefined ? "current" : "rejected";
      };
      void keepUp(transport, { prefix, contents, over: over.signal, finish, errors }).finally(
        () => {
          for (const unsubscribe of subscriptions) unsubscribe();
          cancel();
          reject(ended());
        },
      );
    });
    try {
      await whole;
    } catch (error) {
      end();
      throw error;
    }
    return {
      get: (key) => contents.keys().get(nameOf(toWire(key))) ?? null,
      entries: () => contents.keys().values(),
      ageMs: contents.ageMs,
      end,
    };
  };
}

/** An exception in a callback must not end the cache, so it is rethrown outside. */
function callUser(callback: () => void): void {
  try {
    callback();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
  }
}

function warnOfRejection(prefix: Bytes | WireBytes): (error: Error) => void {
  const name = JSON.stringify(toWire(prefix));
  return (error) => {
    const until = isHeapFull(error) ? "it fits into memory" : "a server accepts its requests";
    console.warn(`epoxy: the cache of ${name} is stale until ${until} again: ${error.message}`);
  };
}

function isHeapFull(error: unknown): boolean {
  return error instanceof NothingHappened && error.details["heapMib"] !== undefined;
}

/** Whether the batch adds a key or enlarges one. Any other batch is applied even in a full heap. */
function grows(keys: Keys, batch: BatchEvent): boolean {
  return batch.data.some(({ data }) => {
    const known = keys.get(nameOf(data.key));
    return (
      data.value !== null &&
      (known === undefined || entryMemoryBytes(data) > entryMemoryBytes(known))
    );
  });
}

function createContents(change: ChangeListener | undefined) {
  let keys: Keys = new Map();
  let ageMs = () => Number.POSITIVE_INFINITY;
  const notify: ChangeListener = (now, before) => callUser(() => change?.(now, before));
  return {
    keys: () => keys,
    ageMs: () => ageMs(),
    /** @param next the current keys, or a new set that replaces them */
    renew(next: Keys, newAgeMs: () => number): void {
      const before = keys;
      keys = next;
      ageMs = newAgeMs;
      if (next === before) return;
      for (const [name, entry] of before) if (!next.has(name)) notify(null, entry);
      for (const [name, entry] of next) {
        const known = before.get(name) ?? null;
        if (known?.version !== entry.version || !areSame(known.value, entry.value))
          notify(entry, known);
      }
    },
    /**
     * Listeners may read the cache, so they run after the whole batch. Ignores a change that is
     * older than the listed version.
     */
    apply(to: Keys, batch: BatchEvent): void {
      const applied: Parameters<ChangeListener>[] = [];
      for (const { data } of batch.data) {
        const name = nameOf(data.key);
        const known = to.get(name) ?? null;
        if (known !== null && known.version >= data.version) continue;
        const { instance: _, value, ...rest } = data;
        const now = value === null ? null : { ...rest, value };
        if (now === null) to.delete(name);
        else to.set(name, now);
        if (to === keys && (now !== null || known !== null)) applied.push([now, known]);
      }
      for (const [now, before] of applied) notify(now, before);
    },
  };
}

type Keeping = {
  readonly prefix: Bytes | WireBytes;
  readonly contents: ReturnType<typeof createContents>;
  readonly over: AbortSignal;
  /**
   * Called whenever the cache is up to date, and with the error whenever a server rejects a
   * request.
   */
  readonly finish: (error?: unknown) => void;
  /** By endpoint: the last error that was retried, since a stream last delivered an event. */
  readonly errors: Map<string, NothingHappened>;
};
/** The endpoint that the cache follows, and the id of the last event from it. */
type Place = { readonly url: string; readonly id: string };

async function keepUp(transport: Transport, keeping: Keeping): Promise<void> {
  const { runtime } = transport;
  const { over, contents, finish } = keeping;
  let place: Place | null = null;
  const moved = (to: Place) => {
    place = to;
  };
  for (let failures = 0; !over.aborted; failures++) {
    const [url = ""] = transport.endpoints.order();
    const visit = new AbortController();
    const cancel = onAbort(over, () => visit.abort());
    try {
      await followEndpoint(transport, { ...keeping, url, place, moved, visit });
    } catch (error) {
      if ((isRejection(error) || isHeapFull(error)) && !over.aborted) finish(error);
    }
    cancel();
    if (over.aborted) return;
    if (contents.ageMs() < timeoutsMs.progress * 2) failures = 0;
    transport.endpoints.report(url, "localOnly");
    await runtime.sleep(backoffMs(reconnectBackoff, failures, runtime.random()), [over]);
  }
}

type Visit = Keeping & {
  readonly url: string;
  readonly place: Place | null;
  readonly moved: (to: Place) => void;
  readonly visit: AbortController;
};

/** Follows one datacenter until it stops confirming progress. */
async function followEndpoint(
  transport: Transport,
  { prefix, contents, finish, errors, url, place, moved, visit }: Visit,
): Promise<void> {
  const { runtime } = transport;
  const there = {
    ...transport,
    endpoints: pinnedTo(transport.endpoints, url),
    onFailure: (error: NothingHappened) => void errors.set(url, error),
  };
  const hasOthers = transport.throttles.size > 1;
  let cancel = () => {};
  const expectMore = () => {
    cancel();
    if (hasOthers) cancel = startReadTimeout(runtime, timeoutsMs.progress, () => visit.abort());
  };
  const isBack = place?.url === url;
  const begin = {
    ...(isBack ? { after: place.id } : { gapFirst: true }),
    ...(hasOthers ? { timeoutMs: timeoutsMs.open } : {}),
  };
  /**
   * null: the keys must be listed. A new list replaces the cache once it has all changes from
   * before the end of the listing.
   */
  let keys = isBack ? contents.keys() : null;
  let gapMs = runtime.nowMs();
  let sinceListed = () => 0;
  const describe = () => `the cache of ${JSON.stringify(toWire(prefix))}`;
  expectMore();
  try {
    for await (const event of watchBatches(there, {
      ...begin,
      prefix,
      progress: true,
      signal: visit.signal,
    })) {
      errors.clear();
      if (event.event === "batch" && keys !== null) {
        if (grows(keys, event)) checkHeap(describe, keys);
        contents.apply(keys, event);
      } else if (event.event !== "progress") {
        // A batch that precedes the list is dropped, so it extends the gap.
        keys = null;
        gapMs = runtime.nowMs();
      } else {
        expectMore();
        const since = runtime.stopwatch();
        const reportedAgeMs = event.data.ageMs;
        if (keys === null) {
          keys = new Map();
          for (let cursor: string | null | undefined; cursor !== null; expectMore()) {
            const page = await readCachePage(there, {
              prefix,
              cursor,
              gapMs,
              signal: visit.signal,
            });
            for (const entry of page.entries) keys.set(nameOf(entry.key), entry);
            cursor = page.cursor;
            if (cursor !== null) checkHeap(describe, keys);
          }
          sinceListed = runtime.stopwatch();
        } else if (keys === contents.keys() || reportedAgeMs <= sinceListed()) {
          contents.renew(keys, () => since() * (1 + driftShare) + reportedAgeMs);
          finish();
        }
      }
      if (keys === contents.keys()) moved({ url, id: event.id });
    }
  } finally {
    cancel();
  }
}

function nameOf(key: WireBytes): string {
  return typeof key === "string" ? `t${key}` : `b${key.base64}`;
}

function late(timeoutMs: number, errors: Keeping["errors"]): NothingHappened {
  const cause = mostInformative([...errors.values()]);
  const why =
    cause === null
      ? "give a larger timeoutMs, or check whether the datacenters have a quorum"
      : `its last request to ${cause.endpoint} failed with ${cause.code}: ${cause.message}`;
  const message = `the cache was not complete after ${timeoutMs} ms: ${why}`;
  return new NothingHappened(
    { code: "timeout", message, status: null, endpoint: "", details: {} },
    cause === null ? undefined : { cause },
  );
}

function ended(): NothingHappened {
  return new NothingHappened({
    code: "aborted",
    message: "this cache was ended",
    status: null,
    endpoint: "",
    details: {},
  });
}
