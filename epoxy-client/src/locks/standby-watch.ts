/**
 * Finds out whether the server of a `leader` call has gone silent, by watching the same key at a
 * second one (spec/CLIENT.md step 10).
 */

import { type Backoff, backoffMs } from "../../../lib/retry/backoff.ts";
import type { WireBytes } from "../core/bytes.ts";
import type { Found, ReadKeyOptions } from "../kv/keys.ts";
import { pinnedTo } from "../transport/endpoints.ts";
import { hedgeTargets } from "../transport/hedging.ts";
import type { Transport } from "../transport/transport.ts";
import { watch } from "../watch/watch.ts";

export type Standby = {
  /** Records a change that the observer's own server has delivered. */
  onDelivered(change: Pick<Found, "version">): void;
  stop(): void;
};
type Observer = {
  readonly url: string;
  readonly key: WireBytes;
  readKey(key: WireBytes, options: ReadKeyOptions): Promise<Found>;
  /**
   * Called at most once, with a linearizable read from another endpoint. The client no longer
   * prefers `url`.
   */
  leave(found: Found): void;
};

/** Servers limit their watchers, so a client with very many observers must not double its share. */
const standbysMax = 32;
const reconnectBackoff: Backoff = { firstMs: 500, maxMs: 10_000 };

export function startStandby(
  transport: Transport,
  { url, key, readKey, leave }: Observer,
): Standby {
  const { runtime, endpoints, hedging, cluster, closed } = transport;
  const stopping = new AbortController();
  const { signal } = stopping;
  let delivered = 0;
  const onDelivered: Standby["onDelivered"] = ({ version }) => {
    delivered = version;
  };

  async function watchAt(other: string): Promise<void> {
    // A refused standby says nothing about the requests that the endpoint can serve.
    const there = {
      ...transport,
      maxAttempts: 1,
      endpoints: { ...pinnedTo(endpoints, other), report() {} },
    };
    for await (const { data } of watch(there, { key, gapFirst: true, signal })) {
      if (data !== null && data.version <= delivered) continue;
      const found = await readKey(key, { signal });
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
        // The observer does not depend on it: its own watch reports errors, and times out without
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
