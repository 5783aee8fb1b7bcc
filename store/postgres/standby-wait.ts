/**
 * Verifies that commits wait for the synchronous standby (decision 28, point 9).
 * `synchronous_standby_names` is no proof of that: commits wait only once the checkpointer has
 * reloaded it, and no view shows whether it has. But an ordinary role can see its own backends
 * wait.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Connection, Query } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { explain, Refusal } from "./errors.ts";
import { type NodeResult, onDataNodes, onEveryNode, onServer } from "./nodes.ts";
import { HAS_STANDBY } from "./settings.ts";

/** A probe spends a large part of its time waiting, so one of the first few samples finds it. */
const SAMPLES_MAX = 100;
const SAMPLE_PAUSE_MS = 2;
/**
 * How often a write may be followed by yet another reload. Each backend behind a pooler reports a
 * reload once.
 */
const RELOADS_MAX = 100;
const LOADS_KEPT_MAX = 10_000;

/**
 * A backend's wait event is visible to the role that logged in, which `ALTER ROLE … SET role` may
 * have replaced.
 */
const IS_WAITING = `CASE WHEN set_config('role', 'none', true) IS NOT NULL
  THEN EXISTS (SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'IPC' AND wait_event = 'SyncRep') END`;
/**
 * A commit waits only if it has written WAL. An empty message does that without a table, which
 * Epoxy has none of on a Citus data node.
 */
const WRITE_WAL = "pg_logical_emit_message(true, 'epoxy', '')";
/**
 * A waiting backend outlives its client. So a probe does nothing if one waits already, or they
 * would pile up while the standby is down.
 */
const PROBE = `DO $$ BEGIN
  IF (${IS_WAITING}) THEN RETURN; END IF;
  LOOP PERFORM ${WRITE_WAL}; COMMIT; EXIT WHEN clock_timestamp() > statement_timestamp() + interval '20 milliseconds'; END LOOP;
END $$`;
/**
 * Identifies a backend's last load of the configuration, at the server's start or a reload. Empty
 * unless the condition holds.
 */
const loadIf = (condition: string): string =>
  `SELECT CASE WHEN ${condition} THEN extract(epoch FROM pg_conf_load_time())::text ELSE '' END`;
const LOAD = loadIf(HAS_STANDBY);

const NO_WAIT =
  "does not wait for the standby in synchronous_standby_names yet, so a failover could lose acknowledged writes: wait until its checkpointer has reloaded that setting, or run CHECKPOINT.";

export type StandbyWait = {
  /**
   * Sends a statement that commits. Once `check` has passed, it fails, with an unknown outcome, if
   * the commit may not have waited. That check is pipelined, and costs no round trip.
   */
  readonly commit: Query;
  /**
   * Whether `check` has passed, and no node has reloaded its configuration since. It only reads.
   */
  isVerified(query: Query, dialect: Dialect): Promise<boolean>;
  /** Returns a problem for each node on which commits do not wait. No write may be in flight. */
  check(dialect: Dialect, serverId: string): Promise<string[]>;
};

/** @param reader a second connection, which watches the writer */
export function createStandbyWait(writer: Connection, reader: Query): StandbyWait {
  /**
   * The loads after which their node was seen to wait. Two reloads may have emptied and refilled
   * the setting, so each needs a new probe.
   */
  const verified = new Set<string>();
  /** The query that follows each commit. Null until `check` has passed. */
  let afterCommit: (() => Promise<NodeResult[]>) | null = null;
  const keyOf = ({ group, result }: NodeResult) => `${group} ${result}`;
  const isNew = (load: NodeResult) => !verified.has(keyOf(load));

  /** @returns the nodes that do not wait */
  async function verify(loads: readonly NodeResult[], on: OnNodes): Promise<NodeResult[]> {
    const unverified = loads.filter(isNew);
    const named = unverified.filter(({ result }) => result !== "");
    const waiting = await findWaiting(named, on, { prober: writer.query, sampler: reader });
    if (verified.size > LOADS_KEPT_MAX) verified.clear();
    for (const load of named) if (waiting.has(load.group)) verified.add(keyOf(load));
    return unverified.filter(isNew);
  }

  return {
    async commit(text, values) {
      if (afterCommit === null) return writer.write(text, values);
      let [rows, loads] = await Promise.all([
        writer.write(text, values),
        afterCommit().catch(inDoubt),
      ]);
      // A write function that does not return `applied` has written nothing. COMMIT returns no row.
      if ((rows[0]?.[0] ?? "applied") !== "applied") return rows;
      // Emptying the setting releases the waiting commits without a warning. A later commit that
      // does wait covers this one too.
      for (let reloads = 0; loads.some(isNew); reloads++) {
        if (reloads === RELOADS_MAX || (await verify(loads, onServer).catch(inDoubt)).length > 0)
          throw new Error("a commit may not have waited for the synchronous standby");
        [, loads] = await Promise.all([writer.write(`SELECT ${WRITE_WAL}`), afterCommit()]).catch(
          inDoubt,
        );
      }
      return rows;
    },
    isVerified: async (query, dialect) =>
      afterCommit !== null && !(await onEveryNode(query, dialect, LOAD)).some(isNew),
    async check(dialect, serverId) {
      if (!dialect.isNative) return [];
      const failed = await verify(await onServer(writer.query, LOAD), onServer);
      if (dialect.engine === "citus")
        failed.push(...(await verify(await onDataNodes(writer.query, LOAD), onDataNodes)));
      // A pooler may send the query after a commit to another server, whose wait says nothing about
      // the commit.
      const onThisServer = loadIf(`${HAS_STANDBY} AND ${dialect.serverId} = $1`);
      if (failed.length === 0) afterCommit = () => onServer(writer.query, onThisServer, [serverId]);
      return failed.map(({ name }) => `${name} ${NO_WAIT}`);
    },
  };
}

/**
 * Hides the SQLSTATE of a query that follows a commit. The caller would take it for the commit's
 * own, and conclude that it rolled back.
 */
function inDoubt(error: unknown): never {
  throw new Refusal(explain(error));
}

type OnNodes = (query: Query, text: string) => Promise<NodeResult[]>;
type Connections = { readonly prober: Query; readonly sampler: Query };

/**
 * Commits on one connection, and samples the wait events on the other.
 * @returns the groups of the nodes on which a commit waited
 */
async function findWaiting(
  nodes: readonly NodeResult[],
  on: OnNodes,
  { prober, sampler }: Connections,
): Promise<Set<string>> {
  const waiting = new Set<string>();
  let samples = 0;
  const isDone = () => samples >= SAMPLES_MAX || nodes.every(({ group }) => waiting.has(group));
  const sample = async () => {
    for (; !isDone(); samples++) {
      await sleep(SAMPLE_PAUSE_MS);
      for (const { group, result } of await on(sampler, `SELECT (${IS_WAITING})::int`))
        if (result === "1") waiting.add(group);
    }
  };
  const probe = async () => {
    while (!isDone()) await on(prober, PROBE);
  };
  await Promise.all([sample(), probe()]).finally(() => {
    samples = SAMPLES_MAX;
  });
  return waiting;
}
