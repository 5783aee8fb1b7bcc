/**
 * Commits batches one at a time, each at most once. A batch that gets no response is never sent
 * again. The next session fences it and reads its outcome instead, so nothing is written to a
 * server that the voters have not yet verified (decision 28).
 */
import { setTimeout as sleep } from "node:timers/promises";
import { backoffMs, type JitteredBackoff } from "../../lib/retry/backoff.ts";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { assert } from "../../protocol/assert.ts";
import { EpoxyError, isStorageFull } from "../../protocol/errors.ts";
import {
  type Batch,
  type BatchOutcome,
  type BatchTransaction,
  writesAnything,
} from "../backend.ts";
import { TAG_BYTES } from "../record-codec.ts";
import { changesBoundBytes, TRIM_STEP_BYTES } from "../retention.ts";
import { commitArguments, type Retention } from "./commit-arguments.ts";
import type { Row } from "./connection.ts";
import { REFUSALS, Refusal, sqlStateOrCode } from "./errors.ts";
import { fold, type Observed } from "./fold.ts";
import { bytea, DATA, decodeBytea, LOG, recordNameOfRow, rowOf } from "./layout.ts";
import type { Link } from "./link.ts";
import { readRecords } from "./reads.ts";
import type { Call, Session } from "./session.ts";
import { split } from "./split.ts";
import { trimExpired, type Verdict } from "./write-functions.ts";

/**
 * Serialization failure, deadlock and lock timeout. The database has rolled back, and the same call
 * may succeed.
 */
const RETRYABLE = new Set(["40001", "40P01", "55P03"]);
const DISK_FULL = "53100";
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 50, jitter: "full" };
const POLL_MS = 10;
/** Only the last part of a batch records its number, outcome and claim. */
const OF_EARLIER_PART = [null, null, null, false];
const FULL = "PostgreSQL has no disk space left: enlarge its disk";

export type BatchWriter = {
  /** See Backend.commit. */
  commit(batch: Batch): Promise<BatchOutcome>;
  /** Why the last commit that needed space failed. Null if it succeeded. */
  whyFull(): string | null;
};

export type WriterOptions = Retention & {
  readonly capacityBytes: number | null;
  readonly resendMs: number;
  readonly callBytesMax: number;
};

/** The failed checks of the transactions that were left out, by their positions in the batch. */
type Failures = ReadonlyMap<number, readonly number[]>;
type Result = { readonly counter: number; readonly failures: Failures };

export function createBatchWriter(link: Link, options: WriterOptions): BatchWriter {
  let previous: Promise<unknown> = Promise.resolve();
  let isFull = false;
  const changesBound = changesBoundBytes(options.changesBytesMax, options.capacityBytes);
  /**
   * Falls to the bound in steps, since the stream may have been written under a larger capacity.
   */
  let weightMax = options.changesBytesMax;
  const commit = async (batch: Batch): Promise<BatchOutcome> => {
    const onlyChecks = !writesAnything(batch) && !batch.transactions.some(({ claims }) => claims);
    try {
      const { counter, failures } = await (onlyChecks
        ? check(link, batch)
        : write(link, batch, options, weightMax));
      if (batch.transactions.some(({ appends }, at) => appends.length > 0 && !failures.has(at)))
        weightMax = Math.max(changesBound, weightMax - TRIM_STEP_BYTES);
      isFull &&= !batch.transactions.some(({ puts }, at) => puts.length > 0 && !failures.has(at));
      return { counter, failed: batch.transactions.map((_, at) => failures.get(at) ?? []) };
    } catch (error) {
      isFull ||= isStorageFull(error);
      throw error;
    }
  };
  return {
    commit(batch) {
      const done = previous.then(() => commit(batch));
      // The caller gets the error.
      previous = done.catch(() => undefined);
      return done;
    },
    whyFull: () => (isFull ? `${FULL}.` : null),
  };
}

/** A batch that writes nothing needs no lock and no fsync. */
async function check(link: Link, { transactions }: Batch): Promise<Result> {
  const names = new Set(transactions.flatMap(({ checks }) => checks.map(({ name }) => name)));
  const { found, counter } = await link.use(({ read }) => readRecords(read, names, 0));
  const tags = new Map([...found].map(([name, tag]) => [name, decodeBytea(tag)]));
  return {
    counter,
    failures: fold(new Map(transactions.entries()), { tags, claimed: null }).failed,
  };
}

/**
 * Calls `commit_1` until no check fails. Each round without success removes at least one
 * transaction, and writes nothing.
 */
async function write(
  link: Link,
  batch: Batch,
  options: WriterOptions,
  weightMax: number,
): Promise<Result> {
  const session = await durableSession(link);
  const { history } = link;
  const pending = new Map<number, BatchTransaction>(batch.transactions.entries());
  const removed = new Map<number, readonly number[]>();
  let claim: Buffer | null = null;
  history.sent = batch.number;
  for (;;) {
    const folded = fold(pending, null);
    const failures = new Map([...removed, ...folded.failed]);
    const unclaim = [...pending].some(([at, { claims }]) => claims && !failures.has(at));
    const ofLast = [batch.number, JSON.stringify([...failures]), claim, unclaim];
    const calls = split(folded, options.callBytesMax).map(
      (part, i, { length }): Call =>
        () => [
          history.counter,
          ...(i === length - 1 ? ofLast : OF_EARLIER_PART),
          ...commitArguments(part, options, weightMax),
        ],
    );
    const trim =
      batch.expiredUpTo === undefined || folded.appends.length === 0
        ? undefined
        : trimExpired(session.dialect, batch.expiredUpTo);
    const row = await call(link, session, { calls, trim }, options);
    if ("cause" in row)
      return acknowledge(link, batch, await resolveDoubt(link, batch, row.cause, options));
    const verdict = row[0] as Verdict;
    const counter = Number(row[1]);
    if (verdict === "applied") return acknowledge(link, batch, { counter, failures });
    if (verdict === "unsafe") {
      const problems = await link.checkDurability();
      // The connection for commits may have kept a setting of the role or database that newer
      // connections no longer get.
      if (problems.length === 0) session.end(new Refusal(REFUSALS.settingsChanged));
      throw unsafe(problems);
    }
    if (verdict === "expired") {
      session.end(new Error("another server responds, or it has lost commits"));
      throw link.notReady();
    }
    const { failed } = fold(pending, observedIn(row));
    assert(failed.size > 0, "the database refused a batch whose checks hold");
    for (const [at, stale] of failed) {
      const { claims, checks } = pending.get(at) as BatchTransaction;
      if (claims) claim ??= claimOf(checks[stale[0] as number]?.name);
      removed.set(at, stale);
      pending.delete(at);
    }
    // This counter may be of a commit that is not yet on the standby, so the one that is known is
    // returned.
    if (pending.size === 0 && claim === null)
      return { counter: history.counter, failures: removed };
  }
}

/** @throws EpoxyError notReady */
async function durableSession(link: Link): Promise<Session> {
  const session = link.session();
  const problems = session?.problems.length === 0 ? [] : await link.checkDurability();
  if (problems.length > 0) throw unsafe(problems);
  if (session === null || session !== link.session()) throw link.notReady();
  return session;
}

function unsafe(problems: readonly string[]): EpoxyError {
  return new EpoxyError(
    "notReady",
    problems.join(" ") || "PostgreSQL had an unsafe setting for a moment: try again",
  );
}

/**
 * @returns the response, or the cause of a failure after which the call may have been applied. That
 *   ends the session
 */
async function call(
  link: Link,
  session: Session,
  { calls, trim }: { readonly calls: readonly Call[]; readonly trim: string | undefined },
  { resendMs }: WriterOptions,
): Promise<Row | { cause: unknown }> {
  const deadlineMs = performance.now() + resendMs;
  for (let attempt = 0; ; attempt++) {
    try {
      return await session.write("commit_1", calls, trim);
    } catch (cause) {
      const code = sqlStateOrCode(cause);
      // A full disk during the commit itself is a PANIC, and its outcome is unknown.
      if (code === DISK_FULL && (cause as { severity?: string }).severity === "ERROR")
        throw new EpoxyError("storageFull", FULL, {}, { cause });
      if (RETRYABLE.has(code) && performance.now() < deadlineMs) {
        await sleep(backoffMs(CONFLICT_BACKOFF, attempt, Math.random()));
        continue;
      }
      session.end(cause);
      if (RETRYABLE.has(code)) throw link.notReady(cause);
      return { cause };
    }
  }
}

/**
 * Waits for the next session, whose start has fenced the batch and has itself waited for the
 * standby.
 */
async function resolveDoubt(
  link: Link,
  batch: Batch,
  cause: unknown,
  { resendMs }: WriterOptions,
): Promise<Result> {
  const deadlineMs = performance.now() + resendMs;
  while (link.session() === null && !link.isClosed() && performance.now() < deadlineMs)
    await sleep(POLL_MS);
  const session = link.session();
  if (session === null || session.last === null || session.problems.length > 0)
    throw new StoreInDoubt("the connection to PostgreSQL was lost before it confirmed a commit", {
      cause,
    });
  if (session.last.batch !== batch.number) throw link.notReady(cause);
  return { counter: session.counter, failures: new Map(JSON.parse(session.last.outcome ?? "")) };
}

function acknowledge({ history }: Link, { number }: Batch, result: Result): Result {
  history.counter = Math.max(history.counter, result.counter);
  history.acknowledged = { batch: number, counter: result.counter };
  return result;
}

/** The tags and the claim in a `stale` response. */
function observedIn([, , claimed, ...found]: Row): Observed {
  const tags = new Map<string, string>();
  for (const table of [LOG, DATA])
    for (const both of (found[table] as Buffer[]).map(decodeBytea))
      tags.set(recordNameOfRow(table, both.slice(0, -TAG_BYTES)), both.slice(-TAG_BYTES));
  return {
    tags,
    claimed:
      claimed === null
        ? null
        : recordNameOfRow((claimed as Buffer)[0], decodeBytea(claimed).slice(1)),
  };
}

function claimOf(name: string | undefined): Buffer | null {
  if (name === undefined) return null;
  const [table, key] = rowOf(name);
  return bytea(String.fromCharCode(table) + key);
}
