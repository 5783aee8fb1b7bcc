/** A real Citus cluster for a test: a coordinator and two data nodes. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { PostgresSettings } from "../../cli/dev/postgres-files.ts";
import { findPostgres } from "../../scripts/tools.mjs";
import { startPostgres, type TestPostgres } from "./postgres.ts";
import { sql, withParameters } from "./postgres-admin.ts";

/** Whether the PostgreSQL that tests start has the extension. */
export function hasCitus(): boolean {
  const bin = findPostgres();
  const libraries = ["lib", "lib/postgresql"].flatMap((folder) => [
    `${folder}/citus.so`,
    `${folder}/citus.dylib`,
  ]);
  return bin !== null && libraries.some((library) => existsSync(join(bin, "..", library)));
}

/** For `skip`: false where Citus is installed, else why the test cannot run. */
export const noCitus: string | false =
  !hasCitus() &&
  "Citus is missing: set EPOXY_POSTGRES_BIN to the programs of a PostgreSQL that has the extension";

export type TestCitus = {
  /** The ordinary role `epoxy` on the coordinator. */
  readonly url: string;
  /** The same with a schema, for one of several independent replicas. */
  urlOf(schema: string): string;
  /** Each node can be killed and restarted. */
  readonly coordinator: TestPostgres;
  readonly dataNodes: readonly [TestPostgres, TestPostgres];
  /** The settings of every node, which a standby of one needs too. */
  readonly settings: PostgresSettings;
  stop(): Promise<void>;
};

export type StartCitusOptions = {
  readonly settings?: PostgresSettings;
  /** The port at which the other nodes reach a data node, such as that of a proxy. */
  readonly portOf?: (dataNode: TestPostgres) => Promise<number>;
};

const citusSettings: PostgresSettings = {
  shared_preload_libraries: "citus",
  // Otherwise CREATE EXTENSION turns on TLS with a self-signed certificate.
  "citus.node_conninfo": "sslmode=disable",
  "citus.local_hostname": "127.0.0.1",
  // Otherwise the extension reports usage statistics to its vendor.
  "citus.enable_statistics_collection": "off",
};

/** @throws Error where Citus is missing or does not come up */
export async function startCitus({
  settings: more,
  portOf = async ({ port }) => port,
}: StartCitusOptions = {}): Promise<TestCitus> {
  if (noCitus !== false) throw new Error(noCitus);
  const settings = { ...citusSettings, ...more };
  const starts = await Promise.allSettled([1, 2, 3].map(() => startPostgres({ settings })));
  const nodes = starts.flatMap((start) => (start.status === "fulfilled" ? [start.value] : []));
  const stop = async () => void (await Promise.all(nodes.map((node) => node.stop())));
  try {
    for (const start of starts) if (start.status === "rejected") throw start.reason;
    const [coordinator, ...dataNodes] = nodes as [TestPostgres, TestPostgres, TestPostgres];
    await Promise.all(nodes.map(installExtension));
    await sql(coordinator.adminUrl, "SELECT citus_set_coordinator_host('127.0.0.1', $1)", [
      coordinator.port,
    ]);
    for (const node of dataNodes)
      await sql(coordinator.adminUrl, "SELECT citus_add_node('127.0.0.1', $1)", [
        await portOf(node),
      ]);
    await sql(
      coordinator.adminUrl,
      "GRANT EXECUTE ON FUNCTION recover_prepared_transactions() TO epoxy",
    );
    const { url } = coordinator;
    return {
      url,
      urlOf: (schema) => withParameters(url, { schema }),
      coordinator,
      dataNodes,
      settings,
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

/**
 * Nodes log in to each other as the role of the session, with the passwords in pg_dist_authinfo.
 */
async function installExtension({ url, adminUrl }: TestPostgres): Promise<void> {
  await sql(adminUrl, "CREATE EXTENSION citus");
  for (const { username, password } of [new URL(url), new URL(adminUrl)]) {
    await sql(
      adminUrl,
      "INSERT INTO pg_dist_authinfo (nodeid, rolename, authinfo) VALUES (0, $1, $2)",
      [username, `password=${password}`],
    );
  }
}
