/**
 * Estimates what fills PostgreSQL. The log and the change stream have their own tables, and the
 * table `data` is sampled.
 */
import type { SampledContents } from "../database.ts";
import { afterPrefix, stateName } from "../keys.ts";
import type { Query } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { bytea } from "./layout.ts";

/** How much of the heap one sample reads, whatever its size. */
const SAMPLE_BYTES = 4 * 2 ** 20;
/** The headers of a row and of its index entry, its tag, and the free space that pages keep. */
const ROW_BYTES = 70;
const FILL_FACTOR = 0.85;

export async function sampleContents(
  query: Query,
  { engine, s }: Dialect,
): Promise<SampledContents> {
  const size = (...tables: readonly string[]) =>
    tables.map((table) => `pg_total_relation_size('${s}.${table}')`).join(" + ");
  const heap = `${engine === "citus" ? "citus" : "pg"}_relation_size('${s}.data')`;
  const [sizes = []] = await query(
    `SELECT ${size("log", "open_instances")}, ${size("changes")}, ${size("head", "processes")}, ${heap}`,
  );
  const [log = 0, changeStream = 0, overhead = 0, heapBytes = 0] = sizes.map(Number);
  const share = Math.min(1, SAMPLE_BYTES / heapBytes);
  const prefix = stateName("idempotency", "");
  // `octet_length` does not load a TOASTed value. A fixed seed reads the same pages each time, so
  // they stay cached.
  const [[sampledBytes] = []] = await query(
    `SELECT coalesce(sum(${ROW_BYTES} + 2 * octet_length(name) + octet_length(body)), 0)
     FROM ${s}.data TABLESAMPLE SYSTEM (${100 * share}) REPEATABLE (0) WHERE name >= $1 AND name < $2`,
    [bytea(prefix), bytea(afterPrefix(prefix) as string)],
  );
  return { log, changeStream, idempotency: Number(sampledBytes) / share / FILL_FACTOR, overhead };
}
