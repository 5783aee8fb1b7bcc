/**
 * The store contract through PgBouncer in transaction mode, where a client has no session of its
 * own.
 */
import { after, before, describe, test } from "node:test";
import { storeContract } from "../proposals/store-contract.ts";
import { postgresHarness } from "../proposals/store-postgres-harness.ts";
import { noPgBouncer, startPgBouncer, type TestPgBouncer } from "../support/pgbouncer.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { withParameters } from "../support/postgres-admin.ts";
import { assertRefusedAtStart } from "./stores.ts";

describe("PgBouncer", { skip: noPgBouncer }, () => {
  let server: TestPostgres;
  let pool: TestPgBouncer;
  before(async () => {
    server = await startPostgres();
    pool = await startPgBouncer(server);
  });
  after(() => Promise.all([pool.stop(), server.stop()]));
  storeContract("postgres store behind PgBouncer", async () => postgresHarness(pool.url));

  test("a refused options parameter is named, with the alternative", (t) =>
    assertRefusedAtStart(
      t,
      withParameters(pool.url, { options: "-c work_mem=8MB" }),
      /does not pass on options.*ALTER ROLE/,
    ));
});
