/** The tables of schema version 1. Decision 28 explains them. */
import { VALUE_PREFIX } from "../keys.ts";
import type { Dialect } from "./dialect.ts";
import { NODE_OUT_OF_STEP } from "./errors.ts";

/**
 * Function names end in the version too, so that two builds can share a schema during an upgrade.
 */
export const SCHEMA_VERSION = 1;

export const LIVE_INDEX = "data_live";
/**
 * The index is on an expression, so that the planner cannot take the primary key instead, which
 * looks cheaper after many deletes.
 */
export const KEY_OF_NAME = "substring(name FROM 2)";
export const IS_LIVE_KEY = `NOT tombstone AND get_byte(name, 0) = ${VALUE_PREFIX.charCodeAt(0)}`;

/** What follows CREATE INDEX. */
export function liveIndexDefinition({ s }: Dialect): string {
  return `${LIVE_INDEX} ON ${s}.data ((${KEY_OF_NAME})) WHERE ${IS_LIVE_KEY}`;
}

export function tableStatements(dialect: Dialect): string[] {
  const { engine, s, isNative } = dialect;
  // YugabyteDB would hash the first column, and a range scan would read the whole table.
  const ascending = engine === "yugabyte" ? " ASC" : "";
  const key = (column: string) => `PRIMARY KEY (${column}${ascending})`;
  const storage = (parameters: string) => (isNative ? `WITH (${parameters})` : "");
  // Free space in each page allows heap-only updates. Truncation would take an exclusive lock.
  const highChurn = (fillfactor: number) =>
    storage(
      `fillfactor = ${fillfactor}, autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off`,
    );
  return [
    // One row. Its lock orders all commits of the replica.
    `CREATE TABLE ${s}.head (id int8, version int8 NOT NULL, store_id text NOT NULL,
       counter int8 NOT NULL DEFAULT 0, digest numeric(39) NOT NULL DEFAULT 0, records int8 NOT NULL DEFAULT 0,
       tombstones int8 NOT NULL DEFAULT 0, tombstone_key_bytes int8 NOT NULL DEFAULT 0, data_writes int8 NOT NULL DEFAULT 0,
       newest int8 NOT NULL DEFAULT 0, oldest int8 NOT NULL DEFAULT 1, weight int8 NOT NULL DEFAULT 0, trimmed int8 NOT NULL DEFAULT 0,
       claimer text, claimed bytea, claimed_until timestamptz, pruned int8 NOT NULL DEFAULT 0,
       timelines text NOT NULL DEFAULT '{}', failover text, rolled_back bool NOT NULL DEFAULT false, ${key("id")}) ${highChurn(50)}`,
    // Each process's session number, and its last batch with the outcome. `batch` is null if the
    // row had been deleted.
    `CREATE TABLE ${s}.processes (id text, session int8 NOT NULL, batch int8, outcome text, counter int8 NOT NULL,
       written_at timestamptz NOT NULL, ${key("id")}) ${highChurn(50)}`,
    `CREATE TABLE ${s}.log (name bytea, tag bytea NOT NULL, body bytea NOT NULL, ${key("name")}) ${highChurn(70)}`,
    `CREATE TABLE ${s}.data (name bytea, tag bytea NOT NULL, body bytea NOT NULL, tombstone bool NOT NULL, ${key("name")})
       ${storage("fillfactor = 90, vacuum_truncate = off")}`,
    `CREATE INDEX data_tombstones ON ${s}.data (name${ascending}) WHERE tombstone`,
    ...(isNative ? [`CREATE INDEX ${liveIndexDefinition(dialect)}`] : []),
    `CREATE TABLE ${s}.open_instances (member bytea, ${key("member")}) ${highChurn(100)}`,
    // `start` is the sum of the weights of all earlier changes.
    `CREATE TABLE ${s}.changes (place int8, start int8 NOT NULL, body bytea NOT NULL, ${key("place")}) ${highChurn(100)}`,
    // Compression would run while `head` is locked. The planner's statistics would keep samples of
    // values after they are deleted.
    ...(isNative
      ? ["log", "data", "changes"].map(
          (table) =>
            `ALTER TABLE ${s}.${table} ALTER body SET STORAGE EXTERNAL, ALTER body SET STATISTICS 0`,
        )
      : []),
    ...(engine === "citus" ? citusStatements(s) : []),
  ];
}

function citusStatements(s: string): string[] {
  return [
    `CREATE TABLE ${s}.gate (writes int8 NOT NULL CONSTRAINT ${NODE_OUT_OF_STEP} CHECK (writes >= 0))
       WITH (autovacuum_vacuum_cost_delay = 0, vacuum_truncate = off)`,
    `SELECT create_reference_table('${s}.gate')`,
    `SELECT create_distributed_table('${s}.data', 'name', colocate_with => 'none')`,
    `INSERT INTO ${s}.gate VALUES (0)`,
    // The functions that follow use tables that only the coordinator has.
    "SET LOCAL citus.enable_ddl_propagation = off",
  ];
}
