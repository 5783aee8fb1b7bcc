/** Verifies a database before a process uses it, and starts a session there (decision 28). */
import {
  checkDataNodes,
  checkDurability,
  checkTimelines,
  type Head,
  mayRecoverTransactions,
  readHead,
} from "./checks.ts";
import type { Connection } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { REFUSALS, Refusal } from "./errors.ts";
import { checkVersion, createSchema, probe } from "./schema.ts";
import type { StandbyWait } from "./standby-wait.ts";
import type { PostgresAddress } from "./url.ts";

/**
 * What a process knows of its database, across sessions. A database that contradicts it has lost
 * commits.
 */
export type History = {
  readonly processId: string;
  /** See DatabaseStoreOptions. */
  readonly setsFailover: boolean;
  /** The number of the last session that was attempted. */
  session: number;
  /** Null before the first session. */
  storeId: string | null;
  /** The highest counter that the database has shown. */
  counter: number;
  /** The number of the last batch that was sent. */
  sent: number;
  /** The last batch that the database acknowledged, and the counter after it. */
  acknowledged: { readonly batch: number; readonly counter: number };
};

export type Handshake = {
  readonly dialect: Dialect;
  readonly number: number;
  readonly serverId: string;
  /**
   * The counter at the start of the session. If `problems` is empty, all batches up to it are
   * durable.
   */
  readonly counter: number;
  readonly problems: readonly string[];
  /** Also set by live-index.ts when it has built the index. */
  hasLiveIndex: boolean;
  /**
   * The last batch that the process's earlier sessions committed. Null if that is no longer known.
   */
  readonly last: { readonly batch: number; readonly outcome: string | null } | null;
};

type Connections = {
  readonly writer: Connection;
  readonly reader: Connection;
  readonly standbyWait: StandbyWait;
  openAnother(): Promise<Connection>;
};

/** @throws Refusal, or the error of a query */
export async function shakeHands(
  { writer, reader, standbyWait, openAnother }: Connections,
  address: PostgresAddress,
  history: History,
): Promise<Handshake> {
  const { query } = writer;
  const isFirst = history.storeId === null;
  const found = await probe(query, address.schema);
  const { dialect } = found;
  // Only a starting process creates the schema. If it is missing later, the replica is lost.
  if (!found.hasTables && !isFirst) throw new Refusal(REFUSALS.replaced);
  if (!found.hasTables)
    await openAnother().then((another) =>
      createSchema(another.query, found).finally(another.close),
    );
  await checkVersion(query, dialect);
  // The checks that only read come first, because a write on a promoted standby may wait for a
  // standby that it does not have.
  const head = await readHead(query, dialect);
  if ((await readHead(reader.query, dialect)).serverId !== head.serverId)
    throw new Refusal(REFUSALS.severalServers);
  if (!isFirst && head.storeId !== history.storeId) throw new Refusal(REFUSALS.replaced);
  if (head.counter < history.counter) await refuseRolledBack(writer, dialect, head);
  const timelines = await checkTimelines(query, dialect, head, address.failover);
  // A commit that the coordinator decided but did not complete holds the gate until Citus recovers
  // it, by default after a minute.
  if (dialect.engine === "citus" && (await mayRecoverTransactions(query)))
    await query("SELECT recover_prepared_transactions()");
  await checkDataNodes(query, dialect);
  const stored = isFirst && history.setsFailover ? address.failover : head.failover;
  const needsStandby = address.failover === "synchronous" || stored === "synchronous";
  const problems = await checkDurability(query, dialect, needsStandby);
  if (needsStandby && problems.length === 0)
    problems.push(...(await standbyWait.check(dialect, head.serverId)));

  const number = ++history.session;
  const [[verdict, counter, pruned, session, batch, outcome] = []] = await standbyWait.commit(
    `SELECT * FROM ${dialect.s}.attach_1($1, $2, $3, $4, $5, $6)`,
    [history.processId, number, head.serverId, isFirst, stored, JSON.stringify(timelines)],
  );
  if (Number(session) >= number || Number(batch) > history.sent)
    throw new Refusal(REFUSALS.processRolledBack);
  if (verdict !== "applied") throw new Refusal(REFUSALS.severalServers);
  // The counter alone misses a small loss, because the writes of other processes soon raise it
  // again.
  const { acknowledged } = history;
  if (batch === null ? Number(pruned) < acknowledged.counter : Number(batch) < acknowledged.batch)
    await refuseRolledBack(writer, dialect, head);
  history.storeId = head.storeId;
  history.counter = Math.max(history.counter, Number(counter));
  const last = batch === null ? null : { batch: Number(batch), outcome: outcome as string | null };
  return {
    dialect,
    number,
    serverId: head.serverId,
    counter: Number(counter),
    problems,
    last,
    hasLiveIndex: found.hasTables ? found.hasLiveIndex : dialect.isNative,
  };
}

/**
 * Marks the database, so that the processes that cannot know of the loss refuse it too, also after
 * a restart.
 */
async function refuseRolledBack(
  writer: Connection,
  { s, serverId }: Dialect,
  head: Head,
): Promise<never> {
  const mark = `UPDATE ${s}.head SET rolled_back = true WHERE id = 1 AND ${serverId} = $1`;
  // If this fails, the next attempt to connect repeats it.
  await writer.query(mark, [head.serverId]).catch(() => undefined);
  throw new Refusal(REFUSALS.rolledBack);
}
