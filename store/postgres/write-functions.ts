/**
 * The SQL functions that write. Each returns a verdict and the counter first. They use no loops,
 * PERFORM, FOUND, advisory locks or LISTEN, which CockroachDB lacks, and only the Citus dialect
 * uses EXECUTE.
 */

import { DIGEST_MODULUS } from "../../proposals/core/digest.ts";
import { CLAIM_MS } from "../backend.ts";
import { TAG_BYTES } from "../record-codec.ts";
import { TRIM_STEP_BYTES } from "../retention.ts";
import { type Dialect, lockGate, nodeIsInStep } from "./dialect.ts";
import { DATA, LOG } from "./layout.ts";
import { unsafeSettings } from "./settings.ts";

/**
 * `applied`: written. With the others nothing is written. `stale`: a tag differs or a record is
 * claimed. `unsafe`: a setting could lose the commit. `expired`: the session is over, because
 * another server responds, data is missing or a newer session has fenced it.
 */
export type Verdict = "applied" | "stale" | "unsafe" | "expired";

export const COMMIT_PARAMETERS: readonly string[] = [
  ...[
    "me text",
    "my_session int8",
    "server text",
    "seen int8",
    "my_batch int8",
    "my_outcome text",
    "claim bytea",
    "unclaim bool",
  ],
  ...["log", "data"].flatMap((table) =>
    ["checks", "tags", "puts", "bytes", "drops"].map((list) => `${table}_${list} bytea[]`),
  ),
  ...[
    "data_tombstones bool[]",
    "open_from bytea[]",
    "open_to bytea[]",
    "open_drops bytea[]",
    "open_adds bytea[]",
  ],
  ...["appends bytea[]", "starts int8[]", "more_weight int8", "weight_max int8"],
  ...[
    "more_counter int8",
    "more_records int8",
    "more_digest numeric",
    "more_tombstones int8",
    "more_key_bytes int8",
  ],
];

/**
 * A process that has not written for this long loses its row. If it is still alive, it starts a new
 * session.
 */
const PROCESS_RETENTION = "1 day";

export function writeFunctions(dialect: Dialect): string[] {
  return [attachFunction(dialect), confirmFunction(dialect), commitFunction(dialect)];
}

/**
 * Starts a session. That fences the process's older sessions, so the batch that it returns is their
 * last. A process's first session also records its failover setting, and deletes the rows of
 * processes that are long gone.
 */
function attachFunction({ s, serverId, functionSettings }: Dialect): string {
  return `
    CREATE FUNCTION ${s}.attach_1(me text, my_session int8, server text, is_first bool, my_failover text, my_timelines text,
      OUT verdict text, OUT o_counter int8, OUT o_pruned int8, OUT o_session int8, OUT o_batch int8, OUT o_outcome text)
    LANGUAGE plpgsql VOLATILE ${functionSettings} AS $$
    DECLARE cutoff timestamptz := now() - interval '${PROCESS_RETENTION}';
    BEGIN
      SELECT counter, pruned INTO o_counter, o_pruned FROM ${s}.head WHERE id = 1 FOR UPDATE;
      SELECT session, batch, outcome INTO o_session, o_batch, o_outcome FROM ${s}.processes WHERE id = me;
      IF o_counter IS NULL OR server <> ${serverId} OR o_session >= my_session THEN verdict := 'expired'; RETURN; END IF;
      IF is_first THEN
        o_batch := 0;
        SELECT greatest(o_pruned, max(counter)) INTO o_pruned FROM ${s}.processes WHERE written_at < cutoff;
        DELETE FROM ${s}.processes WHERE written_at < cutoff;
      END IF;
      UPDATE ${s}.head SET timelines = my_timelines, pruned = o_pruned, failover = CASE WHEN is_first THEN my_failover ELSE failover END
        WHERE id = 1;
      INSERT INTO ${s}.processes VALUES (me, my_session, o_batch, NULL, o_counter, now())
        ON CONFLICT (id) DO UPDATE SET session = excluded.session, written_at = excluded.written_at;
      verdict := 'applied';
    END $$`;
}

/**
 * Writes a row and nothing else. When that commit is on the synchronous standby, so is every batch
 * up to the counter that it returns.
 */
function confirmFunction(dialect: Dialect): string {
  const { s, serverId, functionSettings } = dialect;
  return `
    CREATE FUNCTION ${s}.confirm_1(me text, my_session int8, server text, OUT verdict text, OUT o_counter int8)
    LANGUAGE plpgsql VOLATILE ${functionSettings} AS $$
    DECLARE h_failover text; p_session int8;
    BEGIN
      SELECT counter, failover INTO o_counter, h_failover FROM ${s}.head WHERE id = 1;
      UPDATE ${s}.processes SET written_at = now() WHERE id = me AND session = my_session RETURNING session INTO p_session;
      IF p_session IS NULL OR server <> ${serverId} OR ${isUnsafe(dialect)} THEN verdict := 'expired'; ELSE verdict := 'applied'; END IF;
    END $$`;
}

/** Checks and applies one folded batch, or one part of it: see split.ts. */
function commitFunction(dialect: Dialect): string {
  const { s, serverId, functionSettings } = dialect;
  return `
    CREATE FUNCTION ${s}.commit_1(${COMMIT_PARAMETERS.join(", ")},
      OUT verdict text, OUT o_counter int8, OUT o_claimed bytea, OUT log_found bytea[], OUT data_found bytea[])
    LANGUAGE plpgsql VOLATILE ${functionSettings} AS $$
    DECLARE
      h_newest int8; h_oldest int8; h_weight int8; h_trimmed int8; h_writes int8; h_failover text; h_rolled_back bool;
      h_claimer text; h_claimed bytea; h_until timestamptz; p_session int8; p_batch int8; keep int8;
      writes_data bool := cardinality(data_puts) + cardinality(data_drops) > 0;
    BEGIN
      SELECT counter, newest, oldest, weight, trimmed, data_writes, failover, rolled_back, claimer, claimed, claimed_until
        INTO o_counter, h_newest, h_oldest, h_weight, h_trimmed, h_writes, h_failover, h_rolled_back, h_claimer, h_claimed, h_until
        FROM ${s}.head WHERE id = 1 FOR UPDATE;
      SELECT session, batch INTO p_session, p_batch FROM ${s}.processes WHERE id = me;
      IF o_counter IS NULL OR o_counter < seen OR h_rolled_back OR server <> ${serverId}
        OR p_session IS NULL OR p_session <> my_session OR p_batch >= my_batch
      THEN verdict := 'expired'; RETURN; END IF;
      IF ${isUnsafe(dialect)} THEN verdict := 'unsafe'; RETURN; END IF;
      ${checkRecords(dialect)}
      ${writeRecords(dialect)}
      ${writeOpenInstances(s)}
      ${appendChanges(s)}
      IF claim IS NOT NULL AND h_claimer IS NULL THEN
        h_claimer := me; h_claimed := claim; h_until := clock_timestamp() + interval '${CLAIM_MS} milliseconds';
      END IF;
      o_counter := o_counter + more_counter;
      UPDATE ${s}.head SET counter = o_counter, digest = (digest + more_digest) % ${DIGEST_MODULUS}, records = records + more_records,
        tombstones = tombstones + more_tombstones, tombstone_key_bytes = tombstone_key_bytes + more_key_bytes, data_writes = h_writes,
        newest = h_newest, oldest = h_oldest, weight = h_weight, trimmed = h_trimmed,
        claimer = h_claimer, claimed = h_claimed, claimed_until = h_until WHERE id = 1;
      UPDATE ${s}.processes SET batch = my_batch, outcome = my_outcome, counter = o_counter, written_at = now() WHERE id = me;
      verdict := 'applied';
    END $$`;
}

function isUnsafe({ isNative }: Dialect): string {
  const conditions = unsafeSettings("coalesce(h_failover = 'synchronous', false)").map(
    ({ condition }) => `(${condition})`,
  );
  return isNative ? conditions.join(" OR ") : "false";
}

/**
 * Compares all tags at once, as sorted arrays of name and tag. A claimed name has the number of its
 * table in front.
 */
function checkRecords(dialect: Dialect): string {
  const { engine, s } = dialect;
  const findTags = (table: string, more: string) => `
    IF cardinality(${table}_checks) > 0 THEN
      SELECT coalesce(array_agg(name || tag ORDER BY name), '{}') INTO ${table}_found FROM ${s}.${table}
        WHERE name = ANY (${table}_checks) ${more};
    END IF;`;
  const writesClaimed = (table: string, kind: number) =>
    `(get_byte(o_claimed, 0) = ${kind} AND substring(o_claimed FROM 2) = ANY (${table}_puts || ${table}_drops))`;
  const gate = `IF writes_data THEN ${lockGate(dialect, "EXCLUSIVE")} ELSIF cardinality(data_checks) > 0 THEN ${lockGate(dialect, "SHARE")} END IF;`;
  return `
    IF h_claimer IS NOT NULL AND (h_until < clock_timestamp() OR (unclaim AND h_claimer = me)) THEN
      h_claimer := NULL; h_claimed := NULL; h_until := NULL;
    END IF;
    IF h_claimer <> me THEN o_claimed := h_claimed; END IF;
    log_found := '{}'; data_found := '{}';
    ${findTags("log", "")}
    ${engine === "citus" ? gate : ""}
    ${findTags("data", nodeIsInStep(dialect))}
    IF log_found <> log_tags OR data_found <> data_tags THEN verdict := 'stale'; RETURN; END IF;
    IF o_claimed IS NOT NULL THEN
      IF ${writesClaimed("log", LOG)} OR ${writesClaimed("data", DATA)} THEN verdict := 'stale'; RETURN; END IF;
    END IF;
    log_found := NULL; data_found := NULL;`;
}

function writeRecords({ engine, s }: Dialect): string {
  const columns = `n, substring(b FROM 1 FOR ${TAG_BYTES}), substring(b FROM ${TAG_BYTES + 1})`;
  const replace = "ON CONFLICT (name) DO UPDATE SET tag = excluded.tag, body = excluded.body";
  const insert = `INSERT INTO ${s}.data (name, tag, body, tombstone)`;
  const rows = "unnest(data_puts, data_bytes, data_tombstones) AS u (n, b, t)";
  // For INSERT … SELECT, Citus opens a connection for each shard, and only one on each node would
  // hold the gate. It routes VALUES instead.
  const putData =
    engine === "citus"
      ? `EXECUTE '${insert} VALUES ' || (SELECT string_agg(format('(%L,%L,%L,%L)', ${columns}, t), ',') FROM ${rows})
           || ' ${replace}, tombstone = excluded.tombstone';`
      : `${insert} SELECT ${columns}, t FROM ${rows} ${replace}, tombstone = excluded.tombstone;`;
  // On a node with another count, -1 violates the gate's constraint.
  const countAtNodes =
    engine === "citus"
      ? `UPDATE ${s}.gate SET writes = CASE WHEN writes = h_writes THEN writes + 1 ELSE -1 END;`
      : "";
  return `
    IF cardinality(log_puts) > 0 THEN
      INSERT INTO ${s}.log (name, tag, body) SELECT ${columns} FROM unnest(log_puts, log_bytes) AS u (n, b) ${replace};
    END IF;
    IF cardinality(log_drops) > 0 THEN DELETE FROM ${s}.log WHERE name = ANY (log_drops); END IF;
    IF cardinality(data_puts) > 0 THEN ${putData} END IF;
    IF cardinality(data_drops) > 0 THEN DELETE FROM ${s}.data WHERE name = ANY (data_drops); END IF;
    IF writes_data THEN ${countAtNodes} h_writes := h_writes + 1; END IF;`;
}

function writeOpenInstances(s: string): string {
  return `
    IF cardinality(open_from) > 0 THEN
      DELETE FROM ${s}.open_instances USING unnest(open_from, open_to) AS r (lo, hi) WHERE member >= lo AND member <= hi;
    END IF;
    IF cardinality(open_drops) > 0 THEN DELETE FROM ${s}.open_instances WHERE member = ANY (open_drops); END IF;
    IF cardinality(open_adds) > 0 THEN INSERT INTO ${s}.open_instances SELECT unnest(open_adds) ON CONFLICT DO NOTHING; END IF;`;
}

/**
 * Trims a thousandth more than needed, so that most commits trim nothing. The newest change always
 * stays.
 */
function appendChanges(s: string): string {
  return `
    IF cardinality(appends) > 0 THEN
      INSERT INTO ${s}.changes SELECT h_newest + i, h_weight + w, b FROM unnest(appends, starts) WITH ORDINALITY AS u (b, w, i);
      h_newest := h_newest + cardinality(appends); h_weight := h_weight + more_weight;
      IF h_weight - h_trimmed > weight_max THEN
        SELECT place, start INTO keep, h_trimmed FROM ${s}.changes
          WHERE place >= h_oldest AND (start >= h_weight - weight_max + (weight_max >> 10) OR place = h_newest) ORDER BY place LIMIT 1;
        DELETE FROM ${s}.changes WHERE place >= h_oldest AND place < keep;
        h_oldest := keep;
      END IF;
    END IF;`;
}

/**
 * Deletes one step of the changes up to a position, while `commit_1` has `head` locked. This is a
 * statement, because a new function would not reach an existing schema. A lower `weight_max` would
 * not do: it trims a thousandth too much or nothing, and other processes change the total weight.
 */
export function trimExpired({ s }: Dialect, upTo: number): string {
  const head = (column: string): string => `(SELECT ${column} FROM ${s}.head WHERE id = 1)`;
  // The marks of a snapshot are empty, but each weighs a whole step. So a step begins after them.
  const from = `(SELECT start FROM ${s}.changes WHERE place >= ${head("oldest")} AND length(body) > 0 ORDER BY place LIMIT 1)`;
  return `
    WITH kept AS (
      SELECT place, start FROM ${s}.changes WHERE place >= ${head("oldest")}
        AND (place > ${upTo} OR start >= ${from} + ${TRIM_STEP_BYTES} OR place = ${head("newest")}) ORDER BY place LIMIT 1
    ), deleted AS (
      DELETE FROM ${s}.changes WHERE place >= ${head("oldest")} AND place < (SELECT place FROM kept)
    ) UPDATE ${s}.head SET oldest = kept.place, trimmed = kept.start FROM kept WHERE id = 1`;
}
