/**
 * Finds out whether a waiter's server has gone silent, by watching the same keys at a second one
 * (spec/CLIENT.md step 10).
 */

import { type Backoff, backoffMs } from "../../../lib/retry/backoff.ts";
import type { WireBytes } from "../core/bytes.ts";
import type { Found, ReadKeyOptions } from "../kv/keys.ts";
import { pinnedTo } from "../transport/endpoints.ts";
import { hedgeTargets } from "../transport/hedging.ts";
import type { Transport } from "../transport/transport.ts";
import { watch } from "../watch/watch.ts";

export type Standby = {
  /** Records a change that the waiter's own server has delivered. */
  onDelivered(change: Pick<Found, "key" | "version">): void;
  stop(): void;
};
type Waiter = {
  readonly url: string;
  readonly key: WireBytes;
  readonly isPrefix: boolean;
  readKey(key: WireBytes, options: ReadKeyOptions): Promise<Found>;
  /**
   * Called at most once, with a linearizable read from another endpoint. The client no longer
   * prefers `url`.
   */
  leave(found: Found): void;
};

/** Servers limit their watchers, so a client with very many waiters must not double its share. */
const standbysMax = 32;
/** A prefix can have any number of keys. An evicted version costs at most one more read. */
const versionsMax = 1_000;
const reconnectBackoff: Backoff = { firstMs: 500, maxMs: 10_000 };

export function startStandby(
  transport: Transport,
  { url, key, isPrefix, readKey, leave }: Waiter,
): Standby {
  const { runtime, endpoints, hedging, cluster, closed } = transport;
  const stopping = new AbortController();
  const { signal } = stopping;
  const versions = new Map<string, number>();
  const onDelivered: Standby["onDelivered"] = ({ key, version }) => {
    if (versions.size >= versionsMax) versions.clear();
    versions.set(JSON.stringify(key), version);
  };

  async function watchAt(other: string): Promise<void> {
    // A refused standby says nothing about the requests that the endpoint can serve.
    const there = {
      ...transport,
      maxAttempts: 1,
      endpoints: { ...pinnedTo(endpoints, other), report() {} },
    };
    for await (const { data } of watch(there, {
      ...(isPrefix ? { prefix: key } : { key }),
      gapFirst: true,
      signal,
    })) {
      if (data !== null && data.version <= (versions.get(JSON.stringify(data.key)) ?? 0)) continue;
      const found = await readKey(data?.key ?? key, { signal });
      onDelivered(found);
      if (found.endpoint === url || hedging.isShedding(url)) continue;
      if (endpoints.order()[0] === url) endpoints.moveTo(found.endpoint);
      stopping.abort();
      return leave(found);
    }
  }

  async function run(): Promise<void> {
    for (let round = 0, failures = 0; !signal.aborted && !closed.aborted; round++) {
      const others = hedgeTargets(transport, url);
      const other = others[failures % others.length];
      // The standby must not be the request that pins the client to a cluster.
      if (other !== undefined && cluster.isKnown() && hedging.standbys.size < standbysMax) {
        hedging.standbys.add(signal);
        // The waiter does not depend on it: its own watch reports errors, and times out without
        // progress.
        await watchAt(other).catch(() => failures++);
        hedging.standbys.delete(signal);
      }
      await runtime.sleep(backoffMs(reconnectBackoff, round), [signal, closed], "mayEnd");
    }
  }

  if (hedging.mode !== "off") void run();
  return { onDelivered, stop: () => stopping.abort() };
}
