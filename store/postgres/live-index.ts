/**
 * Adds the index of live keys to a schema that an older build has created (decision 33). Writes
 * continue meanwhile.
 */

import { backoffMs, type JitteredBackoff } from "../../lib/retry/backoff.ts";
import type { Logger } from "../../proposals/ports.ts";
import { type Connection, connect, type Query } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import type { Link } from "./link.ts";
import { liveNamesFunction } from "./read-functions.ts";
import { probe } from "./schema.ts";
import type { Session } from "./session.ts";
import { LIVE_INDEX, liveIndexDefinition } from "./tables.ts";
import type { PostgresAddress } from "./url.ts";

/** The build sends nothing until it is complete. */
const BUILD_TIMEOUT_MS = 24 * 3_600_000;
/** A failed build may have scanned the whole table, so the delay doubles with each failure. */
const BUILD_BACKOFF: JitteredBackoff = { firstMs: 5_000, maxMs: 3_600_000, jitter: "centered" };

export type LiveIndexBuilder = {
  /**
   * Starts the build in the background if it is due.
   * @returns whether the index is still incomplete
   */
  step(): boolean;
  close(): void;
};

export function createLiveIndexBuilder(
  link: Link,
  address: PostgresAddress,
  log: Logger,
): LiveIndexBuilder {
  let connection: Connection | null = null;
  let dueMs = 0;
  let failures = 0;

  async function attempt(session: Session): Promise<void> {
    dueMs = Number.POSITIVE_INFINITY;
    try {
      connection = await connect(address, { timeoutMs: BUILD_TIMEOUT_MS });
      if (!link.isClosed())
        session.hasLiveIndex = await build(connection.query, address.schema, log);
    } catch (error) {
      failures++;
      const fix =
        "check the free disk space, that the role owns the schema, and its statement_timeout and lock_timeout";
      if (!link.isClosed())
        log.warn(
          { err: error },
          `PostgreSQL did not build the index of live keys, so lists scan tombstones until a retry succeeds: ${fix}`,
        );
    } finally {
      connection?.close();
      connection = null;
      // Two builds that start at the same moment deadlock, and PostgreSQL cancels one. The jitter
      // separates their retries.
      dueMs = performance.now() + backoffMs(BUILD_BACKOFF, failures, Math.random());
    }
  }
  return {
    step() {
      const session = link.session();
      if (session === null) return true;
      if (session.hasLiveIndex || !session.dialect.isNative) return false;
      if (performance.now() >= dueMs && session.problems.length === 0) void attempt(session);
      return true;
    },
    close: () => connection?.close(),
  };
}

/** @returns false if another process is building the index */
async function build(query: Query, schema: string, log: Logger): Promise<boolean> {
  const { dialect, hasLiveFunction } = await probe(query, schema);
  if (!hasLiveFunction) await createFunction(query, dialect);
  const drop = `DROP INDEX CONCURRENTLY IF EXISTS ${dialect.s}.${LIVE_INDEX}`;
  const create = `CREATE INDEX CONCURRENTLY ${liveIndexDefinition(dialect)}`;
  // An index is invalid both during its build and after a failed one. An advisory lock would not
  // work through a connection pooler.
  const others = await query(
    "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND state = 'active' AND query IN ($1, $2)",
    [drop, create],
  );
  if (others.length > 0) return false;
  if ((await probe(query, schema)).hasLiveIndex) return true;
  log.info({}, "PostgreSQL is building the index of live keys");
  await query(drop);
  await query(create);
  log.info({}, "PostgreSQL has built the index of live keys");
  return true;
}

async function createFunction(query: Query, dialect: Dialect): Promise<void> {
  // The function uses tables that only the coordinator has.
  const settings =
    dialect.engine === "citus" ? ["SET LOCAL citus.enable_ddl_propagation = off"] : [];
  for (const statement of ["BEGIN", ...settings, liveNamesFunction(dialect), "COMMIT"])
    await query(statement);
}
