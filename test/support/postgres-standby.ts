/** A streaming standby of a PostgreSQL that a test has started. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import type { PostgresSettings } from "../../cli/dev/postgres-files.ts";
import { startPostgres, type TestPostgres } from "./postgres.ts";
import { alterSystem, sql, sqlValue } from "./postgres-admin.ts";
import { type PostgresProxy, startPostgresProxy } from "./postgres-proxy.ts";
import { until } from "./wait.ts";

export type TestStandby = TestPostgres & {
  /** The replication connection. While it is partitioned, the standby receives nothing. */
  readonly link: PostgresProxy;
  /** Resolves when the standby has replayed all that the primary has written so far. */
  catchUp(): Promise<void>;
  /** Makes the primary's commits wait for this standby. */
  makeSynchronous(): Promise<void>;
  promote(): Promise<void>;
};

let standbys = 0;

/**
 * Starts an asynchronous standby from a base backup.
 * @param settings as `startPostgres` takes them
 */
export async function startStandby(
  primary: TestPostgres,
  settings: PostgresSettings = {},
): Promise<TestStandby> {
  const name = `standby_${++standbys}`;
  const link = await startPostgresProxy(primary.port);
  const fill = async (data: string) => {
    const source = `${link.through(primary.adminUrl)}?application_name=${name}`;
    const words = [
      "--pgdata",
      data,
      "--dbname",
      source,
      "--write-recovery-conf",
      "--checkpoint=fast",
      "--no-sync",
      "--no-manifest",
    ];
    await promisify(execFile)(join(primary.bin, "pg_basebackup"), words);
  };
  const server = await startPostgres({
    settings: { ...settings, wal_retrieve_retry_interval: "100ms" },
    fill,
  }).catch(async (error) => {
    await link.stop();
    throw error;
  });
  return {
    ...server,
    link,
    async catchUp() {
      const written = await sqlValue(primary.adminUrl, "SELECT pg_current_wal_flush_lsn()");
      const hasReplayed = () =>
        sqlValue(server.adminUrl, "SELECT pg_last_wal_replay_lsn() >= $1", [written]);
      await until(`${name} has caught up`, async () => (await hasReplayed()) === true);
    },
    async makeSynchronous() {
      await alterSystem(primary, "synchronous_standby_names", name);
      const state = () =>
        sql(
          primary.adminUrl,
          "SELECT FROM pg_stat_replication WHERE application_name = $1 AND sync_state = 'sync'",
          [name],
        );
      await until(`${name} is synchronous`, async () => (await state()).length > 0);
    },
    async promote() {
      if ((await sqlValue(server.adminUrl, "SELECT pg_promote(true, 600)")) !== true)
        throw new Error(`${name} was not promoted:\n${server.log()}`);
    },
    async stop() {
      await server.stop();
      await link.stop();
    },
  };
}
