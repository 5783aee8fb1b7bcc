/**
 * The SQL functions that read. Each returns rows of a kind, a name and bytes. The last row is
 * always the head, by which the session checks that the same server and schema respond, and that
 * they have lost nothing.
 */
import { TAG_BYTES } from "../record-codec.ts";
import { type Dialect, lockGate, nodeIsInStep } from "./dialect.ts";
import { DATA, LOG } from "./layout.ts";
import { IS_LIVE_KEY, KEY_OF_NAME, LIVE_INDEX } from "./tables.ts";

export const HEAD_ROW = 2;
export const LIVE_NAMES = "live_names_1";
const SLICE_BYTES = 4 * 1024 * 1024;
const IN_RANGE = "name >= lowest AND name < below";

/**
 * A stable function reads one snapshot. For `data` on Citus the gate does that job, and only a
 * volatile function may take a lock.
 */
function defineFunction(
  dialect: Dialect,
  signature: string,
  body: string,
  head = "counter",
): string {
  const { s } = dialect;
  return `
    CREATE FUNCTION ${s}.${signature} RETURNS TABLE (o_kind int4, o_name bytea, o_bytes bytea)
    LANGUAGE plpgsql ${body.includes("LOCK TABLE") ? "VOLATILE" : "STABLE"} ${dialect.functionSettings} AS $$
    DECLARE h_writes int8;
    BEGIN
      ${body}
      RETURN QUERY SELECT ${HEAD_ROW}::int4, convert_to(${dialect.serverId}, 'UTF8'),
        convert_to(concat_ws(' ', store_id, coalesce(failover, 'none'), rolled_back::text, ${head}), 'UTF8') FROM ${s}.head WHERE id = 1;
    END $$`;
}

function enterGate(dialect: Dialect): string {
  return dialect.engine === "citus"
    ? `${lockGate(dialect, "SHARE")} SELECT data_writes INTO h_writes FROM ${dialect.s}.head WHERE id = 1;`
    : "";
}

function selectNames(dialect: Dialect, condition: string, order = "name"): string {
  return `RETURN QUERY SELECT ${DATA}::int4, name, NULL::bytea FROM ${dialect.s}.data
    WHERE ${condition} ${nodeIsInStep(dialect)} ORDER BY ${order} LIMIT most;`;
}

function isLiveIndexValid({ s }: Dialect): string {
  return `EXISTS (SELECT 1 FROM pg_index WHERE indexrelid = to_regclass('${s}.${LIVE_INDEX}') AND indisvalid)`;
}

/**
 * Like `names_1`, for a range of keys, whose bounds it also takes without their prefix. Without a
 * valid index it returns tombstones too.
 */
export function liveNamesFunction(dialect: Dialect): string {
  return defineFunction(
    dialect,
    `${LIVE_NAMES}(lowest bytea, below bytea, most int8, lowest_key bytea, below_key bytea)`,
    `${enterGate(dialect)}
    IF ${isLiveIndexValid(dialect)} THEN
      ${selectNames(dialect, `${IS_LIVE_KEY} AND ${KEY_OF_NAME} >= lowest_key AND ${KEY_OF_NAME} < below_key`, KEY_OF_NAME)}
    ELSE ${selectNames(dialect, IN_RANGE)}
    END IF;`,
  );
}

export function readFunctions(dialect: Dialect): string[] {
  const { s } = dialect;
  const inStep = nodeIsInStep(dialect);
  const define = (signature: string, body: string, head?: string) =>
    defineFunction(dialect, signature, body, head);
  const records = (table: string, kind: number, more: string) => `
    RETURN QUERY SELECT ${kind}::int4, name, CASE WHEN length(body) + ${TAG_BYTES} < shorter THEN tag || body ELSE tag END
      FROM ${s}.${table} WHERE name = ANY (${table}_names) ${more};`;
  const names = (more: string) =>
    `${enterGate(dialect)} ${selectNames(dialect, `${IN_RANGE} ${more}`)}`;
  return [
    // A record of `shorter` bytes or more is returned as its tag alone.
    define(
      "records_1(log_names bytea[], data_names bytea[], shorter int8)",
      `IF cardinality(data_names) > 0 THEN ${enterGate(dialect)} ${records("data", DATA, inStep)} END IF;
       IF cardinality(log_names) > 0 THEN ${records("log", LOG, "")} END IF;`,
    ),
    define("names_1(lowest bytea, below bytea, most int8)", names("")),
    define("tombstones_1(lowest bytea, below bytea, most int8)", names("AND tombstone")),
    ...(dialect.isNative ? [liveNamesFunction(dialect)] : []),
    define(
      "open_instances_1(above bytea, most int8)",
      `RETURN QUERY SELECT ${LOG}::int4, member, NULL::bytea FROM ${s}.open_instances WHERE member > above ORDER BY member LIMIT most;`,
    ),
    define(
      "changes_1(above int8, most int8)",
      `RETURN QUERY SELECT ${LOG}::int4, convert_to(place::text, 'UTF8'), body FROM ${s}.changes WHERE place > above ORDER BY place LIMIT most;`,
      "counter, newest",
    ),
    define("summary_1()", "", "counter, newest, digest, records, tombstones, tombstone_key_bytes"),
  ];
}

/**
 * The names that a function returns, in one row and in any order, each after two bytes of length.
 * A row for each would cost the driver more than the scan costs the database.
 */
function packedNames({ s }: Dialect, call: string): string {
  const name = `CASE o_kind WHEN ${HEAD_ROW} THEN o_name ELSE int2send(length(o_name)::int2) || o_name END`;
  return `SELECT o_kind, string_agg(${name}, ''), string_agg(o_bytes, '') FROM ${s}.${call} GROUP BY 1`;
}

export function allNames(dialect: Dialect): string {
  return `${packedNames(dialect, "names_1($1, $2, $3)")} ORDER BY 1`;
}

/** An empty row of the kind LOG comes first if the names may include tombstones. */
export function liveNames(dialect: Dialect): string {
  return `${packedNames(dialect, `${LIVE_NAMES}($1, $2, $3, $4, $5)`)}
    UNION ALL SELECT ${LOG}, NULL, NULL WHERE NOT ${isLiveIndexValid(dialect)} ORDER BY 1`;
}

/**
 * The changes between the places $1 and $2 that are consecutive in direction $3 from place $4,
 * until they have $5 bytes. `length` does not detoast a body. This is a statement, because a new
 * function would not reach an existing schema.
 *
 * A large change comes in consecutive rows with the same name, since the driver decodes a row in
 * one turn of the event loop.
 */
export function changesWithin({ s }: Dialect): string {
  return `SELECT o_kind, o_name, substring(o_bytes FROM slice_start FOR ${SLICE_BYTES}) FROM (
      SELECT coalesce(min(place) - 1, 0) AS above, count(*) AS most FROM (
        SELECT place, row_number() OVER w - 1 AS distance, sum(length(body)) OVER w - length(body) AS bytes_before
        FROM ${s}.changes WHERE place BETWEEN $1::int8 AND $2::int8 WINDOW w AS (ORDER BY place * $3::int8)
      ) sizes WHERE abs(place - $4::int8) = distance AND bytes_before < $5::int8
    ) page, ${s}.changes_1(page.above, page.most) found,
    generate_series(1, greatest(1, length(o_bytes)), ${SLICE_BYTES}) slice_start`;
}

export function firstPlace({ s }: Dialect): string {
  return `SELECT ${LOG}::int4, convert_to(oldest::text, 'UTF8'), NULL::bytea FROM ${s}.head WHERE id = 1
    UNION ALL SELECT * FROM ${s}.summary_1() ORDER BY 1`;
}
