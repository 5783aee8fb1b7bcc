import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { openPostgresStore } from "../../store/postgres/store.ts";
import { quietOptions } from "../proposals/store-postgres-harness.ts";
import { startPostgres } from "../support/postgres.ts";
import { sql } from "../support/postgres-admin.ts";
import type { Database } from "./datacenters.ts";

/** A dump is plain SQL with the tables, the functions and the rows of the schema. */
export async function startDatabase(): Promise<Database> {
  const { url, bin, stop } = await startPostgres();
  return {
    url,
    open: () => openPostgresStore({ ...quietOptions, url }),
    async dump() {
      const text = execFileSync(
        join(bin, "pg_dump"),
        ["--schema=epoxy", "--no-owner", "--inserts", url],
        { maxBuffer: 2 ** 28 },
      );
      // Without the lines that are meant for psql.
      return Buffer.from(`${text}`.replace(/^\\.*$/gm, ""));
    },
    load: async (dump) => void (await sql(url, Buffer.from(dump).toString())),
    stop,
  };
}
