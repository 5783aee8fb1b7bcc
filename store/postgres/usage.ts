/** Measures the size of a replica's data, with queries that an ordinary role may run. */
import type { StoreSpace } from "../../proposals/ports.ts";
import type { StoreUsage } from "../database.ts";
import { afterPrefix, stateName } from "../keys.ts";
import type { Query } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { bytea } from "./layout.ts";

const SPACE_CACHE_MS = 10_000;

/**
 * `Store.space`. A measurement stats every file of the tables, so it is cached, and skipped without
 * a capacity to compare it with.
 */
export function createSpaceReader(
  measure: () => Promise<number>,
  capacityBytes: number | null,
): () => Promise<StoreSpace> {
  let usedBytes: number | null = null;
  let expiresMs = 0;
  return async () => {
    if (capacityBytes !== null && performance.now() >= expiresMs) {
      expiresMs = performance.now() + SPACE_CACHE_MS;
      usedBytes = await measure();
    }
    return { usedBytes, capacityBytes };
  };
}

export async function readUsage(query: Query, dialect: Dialect): Promise<StoreUsage> {
  const [[changesBytes] = []] = await query("SELECT pg_total_relation_size(to_regclass($1))", [
    `${dialect.s}.changes`,
  ]);
  return {
    usedBytes: await tableBytes(query, dialect),
    capacityBytes: null,
    changesBytes: Number(changesBytes),
  };
}

/** The disk space of the replica's tables and indexes, with the shards on all Citus data nodes. */
export async function tableBytes(query: Query, { engine, s }: Dialect): Promise<number> {
  const local = "pg_total_relation_size(oid)";
  const size =
    engine === "citus"
      ? `CASE WHEN relname = 'data' THEN citus_total_relation_size(oid) ELSE ${local} END`
      : local;
  const tables = "FROM pg_class WHERE relnamespace = to_regnamespace($1) AND relkind = 'r'";
  return Number((await query(`SELECT coalesce(sum(${size}), 0) ${tables}`, [s]))[0]?.[0]);
}

/**
 * The number of keys that are not deleted. Tombstones are subtracted instead of filtered, so that
 * an index-only scan suffices. The two queries have different snapshots, so concurrent deletions
 * make the result approximate.
 */
export async function countKeys(query: Query, { s }: Dialect): Promise<number> {
  const prefix = stateName("value", "");
  const range = [bytea(prefix), bytea(afterPrefix(prefix) as string)];
  // The lower bound is the empty key, which is reserved for the members.
  const [[names] = []] = await query(
    `SELECT count(*) FROM ${s}.data WHERE name > $1 AND name < $2`,
    range,
  );
  const [[tombstones] = []] = await query(`SELECT tombstones FROM ${s}.head WHERE id = 1`);
  return Math.max(0, Number(names) - Number(tombstones));
}
