/**
 * A process's connections to one run of one server: one for commits, a pipelined one that keeps
 * reads in order, and one for long scans. The first two fail together, and a session never resumes.
 */
import {
  type Connection,
  type ConnectOptions,
  connect,
  type Query,
  type Row,
} from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { type Handshake, type History, shakeHands } from "./handshake.ts";
import { decodeBytea } from "./layout.ts";
import { HEAD_ROW } from "./read-functions.ts";
import { createStandbyWait, type StandbyWait } from "./standby-wait.ts";
import type { PostgresAddress } from "./url.ts";

/** A scan may read thousands of pages that are not cached. Creating the schema is slow on Citus. */
const SLOW_TIMEOUT_FACTOR = 12;

/** `head` has the counter, then the further columns of `head` that the function returns. */
export type ReadResult = { readonly rows: readonly Row[]; readonly head: readonly string[] };
/**
 * Calls one of the read functions, by its name or in a statement whose rows end with those of the
 * function.
 */
export type Read = (
  name: string | ((dialect: Dialect) => string),
  values: readonly unknown[],
) => Promise<ReadResult>;
/**
 * The values of one call of a write function. They are encoded only when they are sent, since they
 * may be large.
 */
export type Call = () => readonly unknown[];

export type Session = Omit<Handshake, "problems"> & {
  /** The result of the last durability check. */
  problems: readonly string[];
  /**
   * The last part of a durability check with `failover: synchronous`: a problem for each node on
   * which commits do not wait for a standby.
   */
  checkStandbyWait(query: Query): Promise<string[]>;
  /**
   * Calls one of the write functions with the session's identity, after all earlier writes have
   * returned. The calls share one transaction, which is rolled back at the first verdict other than
   * `applied`.
   * @param statement follows the calls in their transaction, if all are applied
   * @returns the last response
   */
  write(name: string, calls: readonly Call[], statement?: string): Promise<Row>;
  /** A failure ends the session. A retry of a single read would break their order. */
  readonly read: Read;
  readonly scan: Read;
  /** A query on the connection for scans. */
  readonly query: Query;
  /**
   * A query on the connection for reads. It delays them, so it is only for a check that cannot use
   * the connection for scans.
   */
  readonly queryOnReader: Query;
  end(cause: unknown): void;
};

export type SessionOptions = Omit<ConnectOptions, "onFailure"> & {
  readonly onEnd: (session: Session, cause: unknown) => void;
};

/** @throws Refusal, or the error of a connection or query */
export async function openSession(
  address: PostgresAddress,
  history: History,
  options: SessionOptions,
): Promise<Session> {
  const opened = new Set<Connection>();
  let session: Session | null = null;
  let isOver = false;
  const end = (cause: unknown) => {
    if (isOver) return;
    isOver = true;
    for (const connection of opened) connection.close();
    if (session !== null) options.onEnd(session, cause);
  };
  const open = async (onFailure: (cause: unknown) => void, timeoutMs = options.timeoutMs) => {
    const connection = await connect(address, { ...options, timeoutMs, onFailure });
    opened.add(connection);
    if (isOver) connection.close();
    return connection;
  };
  try {
    const [writer, reader] = await Promise.all([open(end), open(end)]);
    const standbyWait = createStandbyWait(writer, reader.query);
    const openSlow = (onFailure: (cause: unknown) => void) =>
      open(onFailure, SLOW_TIMEOUT_FACTOR * options.timeoutMs);
    const handshake = await shakeHands(
      { writer, reader, standbyWait, openAnother: () => openSlow(end) },
      address,
      history,
    );
    if (isOver) throw new Error("the connection was closed");
    session = createSession({
      handshake,
      history,
      writer,
      reader,
      standbyWait,
      scanner: onDemand(openSlow, opened),
      end,
    });
    return session;
  } catch (error) {
    end(error);
    throw error;
  }
}

/** Opens a connection at its first query, and again after it has failed. */
function onDemand(
  open: (onFailure: () => void) => Promise<Connection>,
  opened: Set<Connection>,
): Query {
  let current: Promise<Connection> | null = null;
  const dropConnection = () => {
    // A connection that did not open has given its error to the query.
    void current?.then((connection) => opened.delete(connection)).catch(() => undefined);
    current = null;
  };
  return async (text, values) => {
    current ??= open(dropConnection).catch((error: unknown) => {
      dropConnection();
      throw error;
    });
    return (await current).query(text, values);
  };
}

type Parts = {
  readonly handshake: Handshake;
  readonly history: History;
  readonly writer: Connection;
  readonly reader: Connection;
  readonly standbyWait: StandbyWait;
  readonly scanner: Query;
  readonly end: Session["end"];
};

/** Runs calls of a write function in one transaction. @returns the last response */
async function inTransaction(
  { writer, standbyWait }: Parts,
  calls: readonly Call[],
  run: (send: Query, call: Call) => Promise<Row>,
  statement: string | undefined,
): Promise<Row> {
  await writer.query("BEGIN");
  // Otherwise a process that is paused or partitioned between two calls would keep `head` locked,
  // and block the replica's other processes.
  await writer.query("SET LOCAL idle_in_transaction_session_timeout = '60s'");
  let row: Row = [];
  try {
    for (const call of calls) {
      row = await run(writer.write, call);
      if (row[0] !== "applied") break;
    }
    if (row[0] === "applied" && statement !== undefined) await writer.write(statement, []);
  } catch (error) {
    // This fails only if the connection is lost, which rolls back too.
    await writer.query("ROLLBACK").catch(() => undefined);
    throw error;
  }
  await (row[0] === "applied" ? standbyWait.commit("COMMIT") : writer.query("ROLLBACK"));
  return row;
}

function callText({ s }: Dialect, name: string, { length }: readonly unknown[]): string {
  return `SELECT * FROM ${s}.${name}(${Array.from({ length }, (_, i) => `$${i + 1}`).join()})`;
}

function createSession(parts: Parts): Session {
  const { handshake, history, reader, standbyWait, scanner, end } = parts;
  const { dialect, number, serverId } = handshake;
  const texts = new Map<string, string>();
  const textOfCall = (name: string, values: readonly unknown[]): string => {
    if (!texts.has(name)) texts.set(name, callText(dialect, name, values));
    return texts.get(name) as string;
  };
  /** All batches up to this counter are known to be durable. */
  let confirmed = handshake.problems.length === 0 ? handshake.counter : 0;
  let writes: Promise<unknown> = Promise.resolve();
  /** Reads are sent once this has resolved. */
  let readsResume: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const done = writes.then(work);
    // The caller gets the error.
    writes = done.catch(() => undefined);
    return done;
  };
  /**
   * A read that waits too long for the gate ends the session. That would roll back a long
   * transaction at every attempt.
   */
  const withoutReads = (work: () => Promise<Row>): Promise<Row> => {
    if (dialect.engine !== "citus") return work();
    const done = readsResume.then(() => reader.query("SELECT 1")).then(work);
    // The caller gets the error.
    readsResume = done.catch(() => undefined);
    return done;
  };
  const write: Session["write"] = async (name, calls, statement) => {
    const run = async (send: Query, call: Call) => {
      const all = [history.processId, number, serverId, ...call()];
      return (await send(textOfCall(name, all), all))[0] ?? [];
    };
    const row = await (calls.length === 1 && statement === undefined
      ? run(standbyWait.commit, calls[0] as Call)
      : withoutReads(() => inTransaction(parts, calls, run, statement)));
    if (row[0] === "applied") confirmed = Number(row[1]);
    return row;
  };
  const fail = (cause: unknown): never => {
    end(cause);
    throw cause;
  };
  /**
   * A commit is visible before it is on the standby if its wait was cancelled, or the primary
   * restarted. A failover could still lose it.
   */
  const confirm = async (counter: number) => {
    if (confirmed < counter && (await write("confirm_1", [() => []]))[0] !== "applied")
      throw new Error("the server or its settings have changed");
  };
  const readBy = (query: Query): Read => {
    /**
     * Every read waits for the latest confirmation, so that none overtakes an earlier read that is
     * still waiting for its own.
     */
    let confirming: Promise<void> | null = null;
    return async (name, values) => {
      const seen = history.counter;
      const rows = await query(
        typeof name === "string" ? textOfCall(name, values) : name(dialect),
        values,
      );
      const [kind, server, fields] = rows.pop() ?? [];
      const [storeId, failover, isRolledBack, ...head] =
        kind === HEAD_ROW && decodeBytea(server) === serverId ? decodeBytea(fields).split(" ") : [];
      const counter = Number(head[0] ?? -1);
      if (storeId !== history.storeId || counter < seen || isRolledBack !== "false")
        fail(new Error("another server responds, or it has lost commits"));
      // With an unsafe setting nothing can be confirmed. The replica does not vote then, and reads
      // go on so that it can be backed up.
      if (failover === "synchronous" && counter > confirmed && session.problems.length === 0)
        confirming = inTurn(() => confirm(counter)).catch(fail);
      if (confirming !== null) await confirming;
      history.counter = Math.max(history.counter, counter);
      return { rows, head };
    };
  };
  const session: Session = {
    ...handshake,
    checkStandbyWait: async (query) =>
      (await standbyWait.isVerified(query, dialect))
        ? []
        : inTurn(() => standbyWait.check(dialect, serverId)),
    write: (name, calls, statement) => inTurn(() => write(name, calls, statement)),
    read: readBy((text, values) => readsResume.then(() => reader.query(text, values)).catch(fail)),
    scan: readBy(scanner),
    query: scanner,
    queryOnReader: (text, values) => readsResume.then(() => reader.query(text, values)),
    end,
  };
  return session;
}
