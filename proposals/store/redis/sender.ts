/**
 * One connection to Redis, with at-most-once delivery of batches. A batch whose reply was lost is
 * resent under the same number after a reconnect, in the same order. If it was already applied, the
 * script returns its original reply. A restarted Redis gets no batch that it lacks, since it may
 * have been rolled back, and a write would hide that from the voters.
 */
import { createHash } from "node:crypto";
import type { Redis } from "ioredis";
import { EpoxyError } from "../../../protocol/errors.ts";
import type { Limits } from "../../../protocol/limits.ts";
import { StoreInDoubt } from "../../ports.ts";
import { type Batch, type BatchOutcome, writesAnything } from "../backend.ts";
import { outcomesName, SETS } from "../keys.ts";
import { storageFull } from "../reserve.ts";
import { createBatchHistory } from "./batch-history.ts";
import { commandOf, startOf, WrittenCommand } from "./command.ts";
import type { Call } from "./durability.ts";
import { describeError, detectSentinel, isLoading } from "./errors.ts";
import type { RedisStoreOptions } from "./options.ts";
import { type CheckOrder, packBatch, parseOutcome } from "./pack.ts";
import type { Script } from "./scripts.ts";

const TRANSMISSIONS_MAX = 5;
const LOADING_POLL_MS = 100;
const LOST =
  'holds less than it has acknowledged, because its disk was emptied or put back to an older state: see docs/operating/recovery.md, "A disk is lost, or older than it was"';
const OUTDATED =
  "has later writes of this process than the process itself knows, because the process was put back from a snapshot: restart this process";
/** Replies that mean that Redis did not begin to execute the command. */
const REFUSALS =
  /^(LOADING|MISCONF|READONLY|NOAUTH|NOPERM|BUSY|MASTERDOWN|WRONGPASS|NOREPLICAS|ERR max number of clients)/;

type Outstanding = {
  readonly number: number;
  readonly canWrite: boolean;
  readonly batch: Batch;
  /** The size and the order of the checks of its last transmission. */
  bytes: number;
  order: CheckOrder;
  /** How many times it may have reached Redis. */
  transmissions: number;
  /** Redis does not know the script any more: send its source. */
  bySource: boolean;
  resolve(outcome: BatchOutcome): void;
  reject(error: Error): void;
};

export type Sender = {
  /** Resolves at the first connection. @throws EpoxyError notReady */
  open(timeoutMs: number): Promise<void>;
  /** See Backend.commit. */
  commit(batch: Batch): Promise<BatchOutcome>;
  /** Runs an idempotent command. @throws EpoxyError notReady */
  call(command: readonly (string | number | Buffer)[]): Promise<unknown>;
  /** See Backend.session. */
  session(): number | null;
  /** Why Redis cannot be used, as text that follows "Redis". */
  whyUnusable(): string;
  counter(): number;
  close(): void;
};

export function createSender({
  redis,
  script: { source, keys },
  processId,
  options,
  limits,
  checkDurability,
}: {
  readonly redis: Redis;
  /** Checks and applies a batch. */
  readonly script: Script;
  readonly processId: string;
  readonly options: RedisStoreOptions;
  readonly limits: Limits;
  readonly checkDurability: (call: Call) => Promise<string[]>;
}): Sender {
  const { log, prefix = "", resendMs = 5_000 } = options;
  const { commandTimeout } = redis.options;
  const outstanding = new Map<number, Outstanding>();
  /** The script's call up to the arguments that each batch has of its own. */
  const callOf = (command: string, script: string) =>
    startOf([command, script, keys.length, ...keys]);
  const call = {
    byHash: callOf("EVALSHA", createHash("sha1").update(source).digest("hex")),
    bySource: callOf("EVAL", source),
  };
  /**
   * With this flag, Redis lets a script write above maxmemory. That is rare, so the script is not
   * preloaded.
   */
  const callInReserve = callOf("EVAL", `#!lua flags=allow-oom\n${source}`);
  const keyOf = (name: string) => Buffer.from(prefix + name, "latin1");
  const counterKey = keyOf(SETS.counter);
  const outcomesKey = keyOf(outcomesName(processId));
  const history = createBatchHistory();
  let connection = 0;
  let isConnected = false;
  let isClosed = false;
  /**
   * This process was restored from a snapshot. Its next batches would reuse numbers, and get the
   * outcomes of other batches.
   */
  let isOutdated = false;
  let counter = 0;
  let abandonTimer: NodeJS.Timeout | null = null;
  let lastError = describeError(null);
  let isLoadingData = false;
  /** Until the sender is open, errors are thrown by `open` instead of being logged. */
  let isOpen = false;

  function transmit(one: Outstanding): void {
    const mine = connection;
    one.transmissions++;
    const { args, order } = packBatch(one.batch, {
      prefix,
      wasSent: one.transmissions > 1,
      argumentBytesMax: limits.redisArgumentBytesMax,
    });
    const usual = one.bySource ? call.bySource : call.byHash;
    const bytes = commandOf(
      one.batch.usesReserve === true && one.canWrite ? callInReserve : usual,
      args,
    );
    one.bytes = bytes.length;
    one.order = order;
    adjustTimeout();
    const sent = redis.sendCommand(new WrittenCommand("evalsha", bytes)) as Promise<Buffer>;
    sent.then(
      (reply) => received(one, `${reply}`),
      (error: Error) => failed(one, error, mine),
    );
  }

  /**
   * Extends the command timeout while large batches are in flight, since all commands queue behind
   * them. With a fixed timeout, a batch that takes longer to upload would fail at every retry.
   */
  function adjustTimeout(): void {
    if (commandTimeout === undefined) return;
    let bytes = 0;
    for (const one of outstanding.values()) bytes += one.bytes;
    redis.options.commandTimeout = commandTimeout + Math.floor(bytes / limits.storeBytesPerMsMin);
  }

  function received(one: Outstanding, reply: string): void {
    if (!outstanding.delete(one.number)) return;
    adjustTimeout();
    const outcome = parseOutcome(reply, one.batch, one.order);
    if (one.transmissions === 1 && outcome.counter < counter) {
      // The counter falls only if this Redis was emptied. The new connection finds that out: see
      // `connected`.
      one.reject(new StoreInDoubt("Redis was emptied in the meantime"));
      redis.stream.destroy();
      return;
    }
    counter = Math.max(counter, outcome.counter);
    if (one.canWrite) history.acknowledge(one.number);
    one.resolve(outcome);
  }

  function failed(one: Outstanding, error: Error, sentOn: number): void {
    if (!outstanding.has(one.number)) return;
    if (isReplyError(error)) refused(one, error);
    else if (/isn't writeable/.test(error.message)) {
      one.transmissions--;
      if (one.transmissions === 0) abandon(one, unusable(error));
    } else dropConnection(sentOn, error);
  }

  /** Closes a connection on which Redis is unresponsive. */
  function dropConnection(sentOn: number, error: unknown): void {
    if (sentOn !== connection || !isConnected || redis.stream.destroyed) return;
    log.warn({ err: error }, "Redis does not respond: reconnecting");
    // Destroy it, because an unresponsive Redis would not complete a graceful close either.
    redis.stream.destroy();
  }

  /**
   * Redis replied that it did not execute this transmission. That says nothing about an earlier
   * one.
   */
  function refused(one: Outstanding, error: Error): void {
    if (error.message.startsWith("FORGOTTEN")) {
      isOutdated = true;
      log.error({}, `Redis ${OUTDATED}`);
      redis.stream.destroy();
    }
    if (error.message.startsWith("NOSCRIPT")) {
      one.bySource = true;
      one.transmissions--;
      if (isConnected) transmit(one);
      return;
    }
    abandon(one, one.transmissions === 1 ? refusalOf(error) : inDoubt(error));
  }

  function abandon(one: Outstanding, error: Error): void {
    if (outstanding.delete(one.number)) one.reject(error);
    adjustTimeout();
  }

  /** Redis may have applied what is outstanding. */
  function abandonAll(): void {
    abandonTimer = null;
    for (const one of [...outstanding.values()])
      abandon(one, new StoreInDoubt("the connection to Redis was lost before it replied"));
  }

  function whyUnusable(): string {
    return isOutdated ? OUTDATED : lastError;
  }

  function unusable(cause: unknown): EpoxyError {
    return isReplyError(cause)
      ? notReady(cause)
      : new EpoxyError("notReady", `Redis ${whyUnusable()}`, {}, { cause });
  }

  function reportError(text: string): void {
    if (text !== lastError && isOpen) log.warn({}, `Redis ${text}`);
    lastError = text;
  }

  /**
   * Reads the transaction counter, and waits while a freshly started Redis is still loading its
   * data.
   */
  async function readCounter(isStale: () => boolean): Promise<number> {
    try {
      for (;;) {
        try {
          return Number((await redis.callBuffer("GET", counterKey)) ?? 0);
        } catch (error) {
          if (!isLoading(error)) throw error;
          if (!isLoadingData)
            log.warn({}, "Redis is still reading its data from disk: this process waits for it");
          isLoadingData = true;
          lastError = describeError(error);
        }
        await new Promise((resolve) => setTimeout(resolve, LOADING_POLL_MS));
        if (isStale()) return 0;
      }
    } finally {
      isLoadingData = false;
    }
  }

  /**
   * Checks a new connection before it is used: whether Redis still has all acknowledged data, and
   * whether it keeps what it acknowledges.
   */
  async function connected(isStale: () => boolean): Promise<void> {
    // If the database of the URL was refused, ioredis would go on in database 0. This command fails
    // instead.
    if (redis.options.db) await redis.call("SELECT", redis.options.db);
    const now = await readCounter(isStale);
    await redis.call("SCRIPT", "LOAD", source);
    const run: Call = (name, ...args) => redis.callBuffer(name, ...args);
    const problems = await checkDurability(run);
    const { isRolledBack, mayResend } = await history.compare(run, (place) =>
      redis.callBuffer("HGET", outcomesKey, place),
    );
    if (isStale()) return;
    if (now < counter || isRolledBack) {
      lastError = LOST;
      log.error({ counter, found: now }, `This process does not use its Redis. Redis ${LOST}`);
      abandonAll();
      return;
    }
    counter = now;
    history.accept();
    isConnected = true;
    lastError = describeError(null);
    if (abandonTimer !== null) clearTimeout(abandonTimer);
    abandonTimer = null;
    options.onStateChange?.(true, problems);
    // This Redis may lose writes, so none may be acknowledged.
    if (problems.length > 0) abandonAll();
    for (const one of [...outstanding.values()]) {
      if (one.canWrite && !mayResend(one.number))
        abandon(
          one,
          new EpoxyError("notReady", "Redis restarted before it applied the transaction"),
        );
      else if (one.transmissions < TRANSMISSIONS_MAX) transmit(one);
      else
        abandon(
          one,
          new StoreInDoubt("the connection to Redis was lost too often before it replied"),
        );
    }
  }

  function disconnected(): void {
    connection++;
    if (isConnected) {
      isConnected = false;
      lastError = describeError(null);
      log.warn({ unanswered: outstanding.size }, "Redis is not reachable");
      options.onStateChange?.(false, []);
    }
    if (outstanding.size > 0) abandonTimer ??= setTimeout(abandonAll, resendMs);
  }

  redis.on("ready", () => {
    const mine = ++connection;
    connected(() => mine !== connection || isClosed || isOutdated).catch(async (error: Error) => {
      const cause = await detectSentinel(error, () => redis.call("INFO", "server"));
      if (mine !== connection) return;
      reportError(describeError(cause));
      redis.stream.destroy();
    });
  });
  redis.on("close", disconnected);
  redis.on("error", (error) => reportError(describeError(error)));

  return {
    async open(timeoutMs) {
      let deadlineMs = performance.now() + timeoutMs;
      // Failures are reported by the events above.
      redis.connect().catch(() => undefined);
      while (!isConnected) {
        if (isLoadingData) deadlineMs = performance.now() + timeoutMs;
        if (performance.now() > deadlineMs) throw new EpoxyError("notReady", `Redis ${lastError}`);
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
      isOpen = true;
    },
    commit(batch) {
      const canWrite = writesAnything(batch);
      return new Promise((resolve, reject) => {
        const one = {
          number: batch.number,
          canWrite,
          batch,
          bytes: 0,
          order: [],
          transmissions: 0,
          bySource: false,
          resolve,
          reject,
        };
        outstanding.set(one.number, one);
        if (isConnected) transmit(one);
        else abandon(one, unusable(null));
      });
    },
    async call([name, ...args]) {
      if (!isConnected) throw unusable(null);
      const sentOn = connection;
      try {
        return await redis.callBuffer(name as string, ...args);
      } catch (error) {
        if (!isReplyError(error)) dropConnection(sentOn, error);
        throw unusable(error);
      }
    },
    session: () => (isConnected ? connection : null),
    whyUnusable,
    counter: () => counter,
    close() {
      isClosed = true;
      isConnected = false;
      if (abandonTimer !== null) clearTimeout(abandonTimer);
      abandonAll();
    },
  };
}

/**
 * With its memory full, Redis stops the script at its first write. So the batch was not applied.
 */
function refusalOf(error: Error): Error {
  if (/^OOM\b|\bOOM command not allowed/.test(error.message)) return storageFull({ cause: error });
  return REFUSALS.test(error.message) ? notReady(error) : inDoubt(error);
}

function inDoubt(cause: Error): StoreInDoubt {
  return new StoreInDoubt(`Redis replied ${cause.message}`, { cause });
}

/** Redis replied that it refuses the command. */
function notReady(cause: unknown): EpoxyError {
  return new EpoxyError("notReady", `Redis ${describeError(cause)}`, {}, { cause });
}

function isReplyError(error: unknown): boolean {
  return error instanceof Error && error.name === "ReplyError";
}
