/**
 * Checks a new connection before it is used: whether Redis still has all acknowledged data, and
 * whether it keeps what it acknowledges.
 */
import type { Redis } from "ioredis";
import { outcomesName, SETS } from "../keys.ts";
import type { BatchHistory, Comparison } from "./batch-history.ts";
import type { Call } from "./durability.ts";
import { isLoading } from "./errors.ts";
import type { RedisStoreOptions } from "./options.ts";
import type { Script } from "./scripts.ts";

const LOADING_POLL_MS = 100;

export type HandshakeParts = {
  readonly redis: Redis;
  /** Checks and applies a batch. */
  readonly script: Script;
  readonly processId: string;
  readonly options: RedisStoreOptions;
  readonly checkDurability: (call: Call) => Promise<string[]>;
};

export type HandshakeResult = Comparison & {
  /** The batch counter that Redis has. */
  readonly counter: number;
  /** Why this Redis may lose acknowledged writes. */
  readonly problems: readonly string[];
};

type Observer = {
  /** Whether the connection has ended, so that the result will be ignored. */
  isStale(): boolean;
  /** Called with each LOADING reply. */
  onLoading(error: unknown): void;
  /** Called when the wait for the data is over, also if there was none. */
  onLoaded(): void;
};

export async function handshake(
  { redis, script, processId, options: { prefix = "" }, checkDurability }: HandshakeParts,
  history: BatchHistory,
  observer: Observer,
): Promise<HandshakeResult> {
  const keyOf = (name: string) => Buffer.from(prefix + name, "latin1");
  // If the database of the URL was refused, ioredis would go on in database 0. This command fails
  // instead.
  if (redis.options.db) await redis.call("SELECT", redis.options.db);
  const counter = await readCounter(redis, keyOf(SETS.counter), observer);
  await redis.call("SCRIPT", "LOAD", script.source);
  const run: Call = (name, ...args) => redis.callBuffer(name, ...args);
  const problems = await checkDurability(run);
  const comparison = await history.compare(run, (place) =>
    redis.callBuffer("HGET", keyOf(outcomesName(processId)), place),
  );
  return { ...comparison, counter, problems };
}

/** Reads the batch counter, and waits while a freshly started Redis is still loading its data. */
async function readCounter(redis: Redis, key: Buffer, observer: Observer): Promise<number> {
  try {
    for (;;) {
      try {
        return Number((await redis.callBuffer("GET", key)) ?? 0);
      } catch (error) {
        if (!isLoading(error)) throw error;
        observer.onLoading(error);
      }
      await new Promise((resolve) => setTimeout(resolve, LOADING_POLL_MS));
      if (observer.isStale()) return 0;
    }
  } finally {
    observer.onLoaded();
  }
}
