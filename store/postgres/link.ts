/**
 * Keeps a session open: when one ends, the link reconnects with backoff. There is at most one
 * session at a time, and calls fail with `notReady` while there is none. `history` outlives the
 * sessions, so that each new one can check that the database still has what it acknowledged. The
 * link stops for good when it is closed, or finds that this process was restored from a snapshot.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { DatabaseStoreOptions } from "../database.ts";
import { checkDurability, checkTimelines, readHead } from "./checks.ts";
import { connect, type Query } from "./connection.ts";
import { describeError, REFUSALS, Refusal, sqlStateOrCode } from "./errors.ts";
import type { History } from "./handshake.ts";
import { openSession, type Session } from "./session.ts";
import type { PostgresAddress } from "./url.ts";

const RECONNECT_BACKOFF: Backoff = { firstMs: 20, maxMs: 500 };
/** PostgreSQL refuses connections with this SQLSTATE while it replays its WAL. */
const STARTING_UP = "57P03";

export type Link = {
  readonly history: History;
  /** Null while the database cannot be used. */
  session(): Session | null;
  /** @throws EpoxyError notReady if there is no session, or `work` fails */
  use<T>(work: (session: Session) => Promise<T>): Promise<T>;
  /** Repeats the session's durability check. @throws EpoxyError notReady */
  checkDurability(): Promise<string[]>;
  /** As text that follows "PostgreSQL". */
  whyUnusable(): string;
  /** The error for a request that certainly had no effect. */
  notReady(cause?: unknown): EpoxyError;
  isClosed(): boolean;
  close(): void;
};

/** @throws EpoxyError notReady when there is no session within `connectMs` */
export async function openLink(
  address: PostgresAddress,
  processId: string,
  options: DatabaseStoreOptions & { readonly limits: Limits },
): Promise<Link> {
  const { log, limits, commandTimeoutMs: timeoutMs = 5_000, connectMs = 10_000 } = options;
  const history: History = {
    processId,
    setsFailover: options.setsFailover ?? true,
    session: 0,
    storeId: null,
    counter: 0,
    sent: 0,
    acknowledged: { batch: 0, counter: 0 },
  };
  let session: Session | null = null;
  let lastError = describeError(null);
  let isClosed = false;
  const notReady = (cause?: unknown) =>
    new EpoxyError(
      "notReady",
      `PostgreSQL ${cause === undefined ? lastError : describeError(cause)}`,
      {},
      { cause },
    );

  function onEnd(ended: Session, cause: unknown): void {
    if (session !== ended) return;
    session = null;
    lastError = describeError(cause);
    log.warn({}, `PostgreSQL ${lastError}`);
    options.onStateChange?.(false, []);
    void keepConnecting(Number.POSITIVE_INFINITY);
  }

  /** @returns whether there is a session */
  async function keepConnecting(forMs: number): Promise<boolean> {
    let deadlineMs = performance.now() + forMs;
    for (let attempt = 0; !isClosed; attempt++) {
      const next = await openSession(address, history, {
        timeoutMs,
        bytesPerMs: limits.storeBytesPerMsMin,
        onEnd,
      }).catch((error: unknown) => {
        const text = describeError(error);
        const isStarting = sqlStateOrCode(error) === STARTING_UP;
        if (text !== lastError && (history.storeId !== null || isStarting))
          log.warn({}, `PostgreSQL ${text}`);
        lastError = text;
        if (isStarting) deadlineMs = performance.now() + forMs;
        // Its next batches would reuse numbers, and after some more attempts its session numbers
        // would look valid.
        if (error instanceof Refusal && error.explanation === REFUSALS.processRolledBack)
          isClosed = true;
        return null;
      });
      if (isClosed) next?.end(null);
      else if (next !== null) {
        session = next;
        options.onStateChange?.(true, next.problems);
        return true;
      }
      if (performance.now() > deadlineMs) break;
      await sleep(backoffMs(RECONNECT_BACKOFF, attempt));
    }
    return false;
  }

  const use: Link["use"] = async (work) => {
    if (session === null) throw notReady();
    try {
      return await work(session);
    } catch (error) {
      throw notReady(error);
    }
  };

  if (!(await keepConnecting(connectMs))) throw notReady();
  return {
    history,
    session: () => session,
    use,
    checkDurability: () =>
      use((current) => recheck(current, address, { storeId: history.storeId, timeoutMs })),
    whyUnusable: () => lastError,
    notReady,
    isClosed: () => isClosed,
    close() {
      const last = session;
      isClosed = true;
      session = null;
      last?.end(null);
    },
  };
}

type Recheck = { readonly storeId: string | null; readonly timeoutMs: number };

/**
 * Settings can change while the server runs, and a Citus data node can fail over without ending the
 * session.
 */
async function recheck(
  session: Session,
  address: PostgresAddress,
  { storeId, timeoutMs }: Recheck,
): Promise<string[]> {
  const { failover } = address;
  const { dialect } = session;
  // The check must run even if no connection for scans can be opened.
  const query = await session.query("SELECT 1").then(
    () => session.query,
    () => session.queryOnReader,
  );
  try {
    const head = await readHead(query, dialect);
    if (head.storeId !== storeId) throw new Refusal(REFUSALS.replaced);
    const timelines = await checkTimelines(query, dialect, head, failover);
    if (
      head.serverId !== session.serverId ||
      JSON.stringify(timelines) !== JSON.stringify(head.timelines)
    )
      throw new Refusal({
        what: "has restarted, failed over or changed its nodes",
        fix: "wait while this process checks it",
      });
    const needsStandby = failover === "synchronous" || head.failover === "synchronous";
    const check = (run: Query) => checkDurability(run, dialect, needsStandby);
    const problems = await check(query);
    // A correction by ALTER ROLE or ALTER DATABASE reaches only new connections.
    if (problems.length > 0) {
      const onNewConnection = connect(address, { timeoutMs }).then((fresh) =>
        check(fresh.query).finally(fresh.close),
      );
      // If this fails, the problems that were found stand.
      if ((await onNewConnection.catch(() => problems)).length === 0)
        throw new Refusal(REFUSALS.settingsChanged);
    } else if (needsStandby) problems.push(...(await session.checkStandbyWait(query)));
    session.problems = problems;
    return problems;
  } catch (error) {
    // Any other error is one of the connection for scans, and the session does not depend on that.
    if (error instanceof Refusal) session.end(error);
    throw error;
  }
}
