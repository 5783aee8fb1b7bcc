/**
 * One connection to PostgreSQL. It executes queries in the order of the calls, and is never
 * reopened.
 */
import { Socket } from "node:net";
import pg from "pg";
import { lookup } from "../../lib/dns/lookup.ts";
import { NoResponse } from "./errors.ts";
import { negotiateTls, type Ssl } from "./tls.ts";
import type { PostgresAddress } from "./url.ts";

const CLOSE_MS = 1_000;
/**
 * In the context of a message: it was raised while one of the write functions ran, and so before
 * the commit.
 */
const IN_WRITE_FUNCTION = /\b(attach|confirm|commit)_\d+\(/;

export type Row = readonly unknown[];
export type Query = (text: string, values?: readonly unknown[]) => Promise<Row[]>;

export type Connection = {
  readonly query: Query;
  /**
   * Like `query`, but fails on a warning during the commit. PostgreSQL reports success with a
   * warning if a commit stopped waiting for its synchronous standby, and so does Citus if a data
   * node did not complete it. An error that has rolled back has the `severity` ERROR, whatever the
   * server's language.
   */
  readonly write: Query;
  /** Fails all queries in flight. */
  close(): void;
};

export type ConnectOptions = {
  /** The connection is closed when queries are in flight and nothing arrives for this long. */
  readonly timeoutMs: number;
  /** The slowest expected rate of a write. It extends the timeout of large queries. */
  readonly bytesPerMs?: number;
  /** Called once when an open connection fails, but not after `close`. */
  readonly onFailure?: (cause: unknown) => void;
};

export function connect(address: PostgresAddress, options: ConnectOptions): Promise<Connection> {
  return negotiateTls(address, (ssl) => open(address.server, ssl, options));
}

/**
 * The driver has no `lookup` option. It calls `connect` with a port and a host, or with the path of
 * a Unix socket.
 */
class ResolvingSocket extends Socket {
  override connect(portOrPath: unknown, host?: unknown): this {
    return super.connect(
      typeof host === "string"
        ? { port: Number(portOrPath), host, lookup }
        : { path: String(portOrPath) },
    );
  }
}

async function open(
  server: PostgresAddress["server"],
  ssl: Ssl,
  options: ConnectOptions,
): Promise<Connection> {
  // The socket is ours, so that it can be destroyed. An unresponsive server would not complete a
  // graceful close.
  const socket = new ResolvingSocket();
  const client = new pg.Client({
    ...server,
    ssl,
    stream: () => socket,
    keepAlive: true,
    pipeline: true,
  });
  let failure: unknown = null;
  let isOpen = false;
  let warnings = 0;
  let lastWarning = "";
  const fail = (cause: unknown) => {
    failure ??= cause;
    watchdog.stop();
    socket.destroy();
    if (!isOpen) return;
    isOpen = false;
    options.onFailure?.(cause);
  };
  const watchdog = createWatchdog(socket, options, () => fail(new NoResponse()));
  const watched = async <T>(work: Promise<T>, bytes: number): Promise<T> => {
    watchdog.begin(bytes);
    try {
      return await work;
    } catch (error) {
      throw error instanceof pg.DatabaseError ? error : (failure ?? error);
    } finally {
      watchdog.end(bytes);
    }
  };
  client.on("error", fail).on("end", () => fail(null));
  client.on("notice", ({ code, message, where = "" }) => {
    // Class 00 is a plain notice. The severity is not checked, because the server translates it.
    if (code?.startsWith("00") || IN_WRITE_FUNCTION.test(where)) return;
    warnings = warnings + 1;
    lastWarning = message ?? "";
  });
  await watched(client.connect(), 0).catch((error: unknown) => {
    fail(error);
    throw error;
  });
  isOpen = true;
  const query: Query = async (text, values = []) => {
    let bytes = 0;
    for (const value of values) if (value instanceof Uint8Array) bytes += value.length;
    // The statement is unnamed, so that a pooler in transaction mode can be in between. The
    // functions that it calls keep their plans.
    return (
      await watched(client.query({ text, values: values as unknown[], rowMode: "array" }), bytes)
    ).rows;
  };
  return {
    query,
    async write(text, values) {
      const before = warnings;
      const rows = await query(text, values).catch((error: unknown) =>
        rethrowUntranslated(error, query),
      );
      if (warnings > before) throw Object.assign(new Error(lastWarning), { code: "01000" });
      return rows;
    },
    close() {
      const isIdle = isOpen && watchdog.isIdle();
      isOpen = false;
      if (!isIdle) return fail(null);
      // Without the protocol's Terminate message, the server logs an error.
      watchdog.stop();
      // The connection has failed already, and its queries get that error.
      void client.end().catch(() => undefined);
      socket.unref();
      setTimeout(() => socket.destroy(), CLOSE_MS).unref();
    },
  };
}

/**
 * The driver has only the severity in the language of `lc_messages`. But FATAL and PANIC end the
 * connection, so an error after which it still responds was an ERROR. An empty query is valid even
 * in a failed transaction.
 */
async function rethrowUntranslated(error: unknown, query: Query): Promise<never> {
  if (
    error instanceof pg.DatabaseError &&
    !["ERROR", "FATAL", "PANIC"].includes(error.severity ?? "")
  )
    error.severity = await query("").then(
      () => "ERROR",
      () => error.severity,
    );
  throw error;
}

type Watchdog = {
  begin(bytes: number): void;
  end(bytes: number): void;
  isIdle(): boolean;
  stop(): void;
};

const CHECKS_PER_TIMEOUT = 10;

/**
 * An idle timeout, since a deadline for each query would fail those that queue behind a large one.
 * It counts its checks instead of reading the clock, so a pause of this process does not count
 * against the server.
 */
function createWatchdog(
  socket: Socket,
  { timeoutMs, bytesPerMs = Number.POSITIVE_INFINITY }: ConnectOptions,
  onTimeout: () => void,
): Watchdog {
  const everyMs = timeoutMs / CHECKS_PER_TIMEOUT;
  let queries = 0;
  let bytesInFlight = 0;
  let bytesRead = 0;
  let idleMs = 0;
  const timer = setInterval(() => {
    idleMs = queries === 0 || socket.bytesRead !== bytesRead ? 0 : idleMs + everyMs;
    bytesRead = socket.bytesRead;
    if (idleMs >= timeoutMs + bytesInFlight / bytesPerMs) onTimeout();
  }, everyMs).unref();
  return {
    begin(bytes) {
      queries++;
      bytesInFlight += bytes;
    },
    end(bytes) {
      queries--;
      bytesInFlight -= bytes;
      idleMs = 0;
    },
    isIdle: () => queries === 0,
    stop: () => clearInterval(timer),
  };
}
