import { after, before, describe } from "node:test";
import { bytea, DATA, rowOf } from "../../store/postgres/layout.ts";
import { TAG_BYTES } from "../../store/record-codec.ts";
import { damageSuite } from "../proposals/damage-suite.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { sqlValue } from "../support/postgres-admin.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { newReplica, openStore } from "./stores.ts";

describe("damage in PostgreSQL", () => {
  let server: TestPostgres;
  before(async () => {
    server = await startPostgres();
  });
  after(() => server?.stop());

  async function start(t) {
    const { url, schema } = newReplica(server.url);
    const cluster = await createMemoryCluster({ datacenters: 4 });
    t.after(() => cluster.stop());
    const store = await openStore(t, url);
    await cluster.process(3).stop();
    await cluster.start(3, { store: () => store });
    await cluster.form(3);
    const onRow = (statement: string, name: string, ...values: Buffer[]) => {
      const [table, key] = rowOf(name);
      const text = statement.replace("TABLE", `${schema}.${table === DATA ? "data" : "log"}`);
      return sqlValue(server.url, `${text} WHERE name = $1`, [bytea(key), ...values]);
    };
    return {
      cluster,
      store,
      until,
      get: (name) => onRow("SELECT tag || body FROM TABLE", name),
      overwrite: (name, bytes) =>
        onRow(
          "UPDATE TABLE SET tag = $2, body = $3",
          name,
          bytes.subarray(0, TAG_BYTES),
          bytes.subarray(TAG_BYTES),
        ),
      remove: (name) => onRow("DELETE FROM TABLE", name),
    };
  }
  damageSuite(start, { keepsNames: false });
});
