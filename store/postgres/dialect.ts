/**
 * What differs between the engines that speak the PostgreSQL protocol. Epoxy has never run on
 * YugabyteDB or CockroachDB.
 */
import { NODE_OUT_OF_STEP } from "./errors.ts";

export type Engine = "postgres" | "citus" | "yugabyte" | "cockroach";

export type Dialect = {
  readonly engine: Engine;
  /** The quoted name of the schema. */
  readonly s: string;
  /** Whether it is PostgreSQL underneath, with heap tables, a WAL and standbys. */
  readonly isNative: boolean;
  /**
   * An expression that changes when the server restarts or another one responds, which a connection
   * pooler would otherwise hide. It also changes when commits start or stop waiting for a standby.
   */
  readonly serverId: string;
  /** The SET clauses of each function. */
  readonly functionSettings: string;
};

/** Fixed index plans: the statistics of small tables with high churn would mislead the planner. */
const PLANS =
  "SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off SET lock_timeout = '3s'";
const FUNCTION_SETTINGS: Record<Engine, string> = {
  postgres: `${PLANS} SET plan_cache_mode = force_generic_plan`,
  yugabyte: `${PLANS} SET plan_cache_mode = force_generic_plan`,
  // One connection to each node, so that the gate and the writes are in the same prepared
  // transaction.
  citus: `${PLANS} SET citus.max_adaptive_executor_pool_size = 1`,
  cockroach: "",
};
const SERVER_ID =
  "extract(epoch FROM pg_postmaster_start_time())::text || (current_setting('synchronous_standby_names') <> '')::text";

/** @param schema a name that `parsePostgresUrl` has validated */
export function dialectOf(engine: Engine, schema: string): Dialect {
  const isNative = engine === "postgres" || engine === "citus";
  return {
    engine,
    s: `"${schema}"`,
    isNative,
    serverId: isNative ? SERVER_ID : "''::text",
    functionSettings: FUNCTION_SETTINGS[engine],
  };
}

/**
 * Locks the gate. Citus has no snapshot across nodes, so a commit becomes visible on one node
 * before another. The gate is a reference table that every node has: a writer of `data` locks it
 * exclusively, and a reader in share mode (decision 28).
 */
export function lockGate({ engine, s }: Dialect, mode: "SHARE" | "EXCLUSIVE"): string {
  return engine === "citus" ? `LOCK TABLE ${s}.gate IN ${mode} MODE;` : "";
}

/**
 * A condition for queries of `data`, which fails on a data node that has seen another number of
 * writes than the variable `h_writes`. Each node evaluates it before it looks for rows, so it also
 * guards reads of absent keys. A subquery cannot raise an error, but a cast can. The subquery must
 * have no aggregate, or Citus evaluates it on the coordinator for a query of several shards.
 */
export function nodeIsInStep({ engine, s }: Dialect): string {
  if (engine !== "citus") return "";
  return `AND (SELECT (CASE WHEN writes = h_writes THEN 'true' ELSE '${NODE_OUT_OF_STEP}' END)::bool FROM ${s}.gate)`;
}
