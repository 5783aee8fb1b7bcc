/**
 * The PostgreSQL and Citus databases of a campaign's cluster. Epoxy reaches each through a proxy,
 * as the ordinary role that owns it.
 */

import { inspectPostgres } from "../../../store/postgres/inspect.ts";
import { startCitus } from "../../support/citus.ts";
import { startPostgres, type TestPostgres } from "../../support/postgres.ts";
import { type PostgresProxy, startPostgresProxy } from "../../support/postgres-proxy.ts";
import { scaled } from "../../support/wait.ts";

export type Database = {
  /** For the tally: its kind, and its position in the list of stores. */
  readonly name: string;
  /** Bypasses the proxy. */
  readonly url: string;
  readonly proxy: PostgresProxy;
  readonly nodes: readonly {
    readonly name: string;
    readonly server: Pick<TestPostgres, "kill" | "restart" | "data">;
  }[];
  /** Drops the replica's schema. No server or worker may be running. */
  empty(): Promise<void>;
  stop(): Promise<void>;
};

const DROP_TIMEOUT_MS = scaled(90_000);

export async function startDatabase(
  kind: "postgres" | "citus",
  position: number,
): Promise<Database> {
  const { url, port, nodes, stop } = kind === "citus" ? await citus() : await postgres();
  const proxy = await startPostgresProxy(port);
  return {
    name: `store ${position} (${kind})`,
    url,
    proxy,
    nodes,
    empty: async () =>
      void (await inspectPostgres(url, DROP_TIMEOUT_MS).query("DROP SCHEMA epoxy CASCADE")),
    async stop() {
      await proxy.stop();
      await stop();
    },
  };
}

type Servers = Pick<Database, "url" | "nodes" | "stop"> & { readonly port: number };

async function postgres(): Promise<Servers> {
  const server = await startPostgres();
  return {
    url: server.url,
    port: server.port,
    nodes: [{ name: "server", server }],
    stop: () => server.stop(),
  };
}

async function citus(): Promise<Servers> {
  const { coordinator, dataNodes, stop } = await startCitus();
  const nodes = [
    { name: "coordinator", server: coordinator },
    ...dataNodes.map((server) => ({ name: "data node", server })),
  ];
  return { url: coordinator.url, port: coordinator.port, nodes, stop };
}
