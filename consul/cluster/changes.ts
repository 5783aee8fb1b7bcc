/** The gateway's one watch on all keys, and how stale it is (spec/CONSUL.md step 10). */
import type { Logger } from "../../proposals/ports.ts";
import type { Stored } from "../rules/records.ts";
import { type Epoxy, TIMEOUT_MS } from "./epoxy.ts";
import { createSubscriptions, type Range } from "./subscriptions.ts";

const TICK_MS = 1_000;
/**
 * At this age, the endpoints are probed, so that the client has failed over before the watch is
 * stale.
 */
const PROBE_MS = 3_000;
const STALE_MS = 5_000;
/**
 * A lock's holder retries a failed read several times before it gives up, and must do so before its
 * session ends.
 */
const STALE_TIMEOUT_MS = 2_000;
/**
 * A stale watch is opened again after this time, because it stays with a partitioned datacenter
 * unless another endpoint is ready, and a load balancer may lead to a better one.
 */
const REOPEN_MS = 10_000;

/**
 * `gap`: changes may be missing before this point. `stale`: sent each second while the watch is
 * stale.
 */
export type Change = Stored | "gap" | "stale";

export type Changes = {
  /** @returns a function that unsubscribes */
  subscribe(range: Range, listener: (change: Change) => void): () => void;
  /** Every write that was acknowledged longer ago has been delivered. */
  ageMs(): number;
  /** Whether the watch has recently heard from a quorum. */
  isFresh(): boolean;
  /** The change stream of the datacenter that the watch follows. Null before the first event. */
  streamName(): string | null;
  readTimeoutMs(): number;
  /** Watches until the client is closed. It never rejects. */
  run(): Promise<unknown>;
};

export function createChanges(epoxy: Epoxy, log: Pick<Logger, "warn">): Changes {
  const { runtime, closed, quorum } = epoxy;
  const subscriptions = createSubscriptions<(change: Change) => void>();
  let progress = { ageMs: 0, sinceMs: runtime.stopwatch(), isReceived: false };
  const ageMs = () => Math.ceil(progress.ageMs + progress.sinceMs());
  const newStream = () => ({
    endpoint: epoxy.preferred(),
    openMs: runtime.stopwatch(),
    ending: new AbortController(),
  });
  let stream = newStream();
  let lastId: string | null = null;

  function publish(change: Change): void {
    for (const listener of typeof change === "string"
      ? subscriptions.all()
      : subscriptions.matching(change.key))
      listener(change);
  }

  async function follow(): Promise<void> {
    while (!closed.aborted) {
      stream = newStream();
      try {
        for await (const { id, event, data } of epoxy.watch({
          gapFirst: true,
          progress: true,
          signal: stream.ending.signal,
        })) {
          lastId = id;
          if (event === "progress")
            progress = { ageMs: data.ageMs, sinceMs: runtime.stopwatch(), isReceived: true };
          else if (event === "gap") publish("gap");
          else if (typeof data.key === "string") publish(data as Stored);
          if (event === "progress" && data.ageMs <= PROBE_MS) quorum.confirm();
        }
      } catch (error) {
        log.warn({ error: String(error) }, "the watch failed, and is retried");
        await runtime.sleep(TICK_MS, [closed]);
      }
    }
  }

  async function supervise(): Promise<void> {
    while (!closed.aborted) {
      if (ageMs() > PROBE_MS) quorum.probe(STALE_TIMEOUT_MS);
      if (ageMs() > STALE_MS) publish("stale");
      if (
        stream.endpoint !== epoxy.preferred() ||
        (ageMs() > STALE_MS && stream.openMs() > REOPEN_MS)
      )
        stream.ending.abort();
      await runtime.sleep(TICK_MS, [closed]);
    }
  }

  return {
    subscribe: subscriptions.add,
    ageMs,
    isFresh: () => progress.isReceived && ageMs() <= STALE_MS,
    streamName: () => lastId?.split(":", 1)[0] ?? null,
    readTimeoutMs: () => (ageMs() > STALE_MS ? STALE_TIMEOUT_MS : TIMEOUT_MS),
    run: () => Promise.all([follow(), supervise()]),
  };
}
