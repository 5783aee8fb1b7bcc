/**
 * The harness of the store contract for any PostgreSQL URL. It uses a new schema, and drops it at
 * the end.
 */
import { randomBytes } from "node:crypto";
import type { DatabaseStore, DatabaseStoreOptions } from "../../store/database.ts";
import { inspectPostgres, type PostgresInspector } from "../../store/postgres/inspect.ts";
import { bytea, rowOf } from "../../store/postgres/layout.ts";
import { openPostgresStore } from "../../store/postgres/store.ts";
import { withParameters } from "../support/postgres-admin.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import type { Harness } from "./store-harness.ts";

export const quietOptions = {
  processId: "p",
  log: { debug() {}, info() {}, warn() {}, error() {} },
  commandTimeoutMs: hangTimeoutMs,
  resendMs: hangTimeoutMs,
  connectMs: hangTimeoutMs,
};

export type PostgresHarness = Omit<Harness, "open"> & {
  readonly schema: string;
  /** With the schema. */
  readonly url: string;
  readonly query: PostgresInspector["query"];
  open(
    options?: Partial<DatabaseStoreOptions> & { readonly parameters?: Record<string, string> },
  ): Promise<DatabaseStore>;
};

export function postgresHarness(base: string): PostgresHarness {
  const schema = `epoxy_test_${randomBytes(6).toString("hex")}`;
  const url = withParameters(base, { schema });
  const { query } = inspectPostgres(url, hangTimeoutMs);
  const stores: DatabaseStore[] = [];
  return {
    schema,
    url,
    query,
    async open({ parameters = {}, ...options } = {}) {
      const store = await openPostgresStore({
        ...quietOptions,
        url: withParameters(url, parameters),
        ...options,
      });
      stores.push(store);
      return store;
    },
    async damage(name) {
      const [table, key] = rowOf(name);
      const flipped = "set_byte(body, length(body) - 4, get_byte(body, length(body) - 4) # 1)";
      await query(
        `UPDATE ${schema}.${["log", "data"][table]} SET body = ${flipped} WHERE name = $1`,
        [bytea(key)],
      );
    },
    async stop() {
      await Promise.all(stores.map((store) => store.close()));
      await query(`DROP SCHEMA IF EXISTS ${schema} CASCADE`);
    },
  };
}
