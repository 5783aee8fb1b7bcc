/**
 * The proofs that PostgreSQL has lost rows (INTEGRITY 1). Each is one statement, and so reads one
 * snapshot.
 */
import type { Backend } from "../backend.ts";
import type { Dialect } from "./dialect.ts";
import { byteaArray, decodeBytea, LOG } from "./layout.ts";
import type { Link } from "./link.ts";

/**
 * A count of more rows could exceed the timeout of the connection for scans, and would delay
 * backups and snapshots on it.
 */
const COUNTED_ROWS_MAX = 10_000_000;

export function lostRows(
  link: Link,
): Required<Pick<Backend, "findLost" | "countLost" | "correctCounts">> {
  return {
    async findLost(set, records) {
      // The primary key of `data` is the state index, so that cannot name an absent record.
      if (set === "state") return [];
      const values = [records.map(({ member }) => member), records.map(({ name }) => name)].map(
        byteaArray,
      );
      const { rows } = await link.use((session) => session.read(lostInstances, values));
      return rows.map(([, name]) => decodeBytea(name));
    },
    countLost: () =>
      link.use(async ({ scan, dialect }) => {
        if (dialect.engine === "citus") return 0;
        return Math.max(0, Number(decodeBytea((await scan(missingRows, [])).rows[0]?.[1])));
      }),
    correctCounts: (moreRecords) =>
      link.use(async ({ query, dialect: { s } }) => {
        const [tombstones = []] = await query(
          `SELECT count(*), coalesce(sum(length(name) - 1), 0) FROM ${s}.data WHERE tombstone`,
        );
        const update = `UPDATE ${s}.head SET records = records + $1, tombstones = $2, tombstone_key_bytes = $3 WHERE id = 1`;
        await query(update, [moreRecords, ...tombstones]);
      }),
  };
}

function lostInstances({ s }: Dialect): string {
  return `SELECT ${LOG}::int4, wanted.name, NULL::bytea FROM unnest($1::bytea[], $2::bytea[]) AS wanted (member, name)
    WHERE EXISTS (SELECT 1 FROM ${s}.open_instances WHERE member = wanted.member)
      AND NOT EXISTS (SELECT 1 FROM ${s}.log WHERE name = wanted.name)
    UNION ALL SELECT * FROM ${s}.summary_1() ORDER BY 1`;
}

function missingRows({ s }: Dialect): string {
  const missing = `CASE WHEN records > ${COUNTED_ROWS_MAX} THEN 0 ELSE records - (SELECT count(*) FROM ${s}.data) END`;
  return `SELECT ${LOG}::int4, convert_to((${missing})::text, 'UTF8'), NULL::bytea FROM ${s}.head WHERE id = 1
    UNION ALL SELECT * FROM ${s}.summary_1() ORDER BY 1`;
}
