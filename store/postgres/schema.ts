/** Detects the engine, and creates and versions a replica's schema. */
import { randomUUID } from "node:crypto";
import type { Query } from "./connection.ts";
import { type Dialect, dialectOf, type Engine } from "./dialect.ts";
import { REFUSALS, Refusal } from "./errors.ts";
import { LIVE_NAMES, readFunctions } from "./read-functions.ts";
import { LIVE_INDEX, SCHEMA_VERSION, tableStatements } from "./tables.ts";
import { writeFunctions } from "./write-functions.ts";

const POSTGRES_MAJOR_MIN = 15;

export type Probe = {
  readonly dialect: Dialect;
  readonly hasSchema: boolean;
  readonly hasTables: boolean;
  readonly hasLiveFunction: boolean;
  /** Whether it has both that function and a valid index of live keys. */
  readonly hasLiveIndex: boolean;
};

/** Reads the catalog only. @throws Refusal for a standby or an old PostgreSQL */
export async function probe(query: Query, schema: string): Promise<Probe> {
  const hasTable = (name: string) =>
    `EXISTS (SELECT 1 FROM pg_tables WHERE schemaname = $1 AND tablename = '${name}')`;
  const [
    [
      version,
      isStandby,
      hasCitus,
      hasSchema,
      hasTables,
      hasGate,
      hasLiveFunction,
      isIndexValid,
    ] = [],
  ] = await query(
    `SELECT version(), pg_is_in_recovery(), EXISTS (SELECT 1 FROM pg_extension WHERE extname = 'citus'),
       EXISTS (SELECT 1 FROM pg_namespace WHERE nspname = $1), ${hasTable("head")}, ${hasTable("gate")},
       EXISTS (SELECT 1 FROM pg_proc JOIN pg_namespace n ON n.oid = pronamespace WHERE nspname = $1 AND proname = '${LIVE_NAMES}'),
       EXISTS (SELECT 1 FROM pg_index JOIN pg_class c ON c.oid = indexrelid JOIN pg_namespace n ON n.oid = relnamespace
         WHERE nspname = $1 AND relname = '${LIVE_INDEX}' AND indisvalid)`,
    [schema],
  );
  if (isStandby === true) throw new Refusal(REFUSALS.standby);
  // A schema that was created before the extension stays on the coordinator.
  const engine = engineOf(`${version}`, hasTables === true ? hasGate === true : hasCitus === true);
  const dialect = dialectOf(engine, schema);
  const major = Number(/^PostgreSQL (\d+)/.exec(`${version}`)?.[1] ?? POSTGRES_MAJOR_MIN);
  if (dialect.isNative && major < POSTGRES_MAJOR_MIN)
    throw new Refusal({
      what: `is version ${major}`,
      fix: `use version ${POSTGRES_MAJOR_MIN} or newer`,
    });
  return {
    dialect,
    hasSchema: hasSchema === true,
    hasTables: hasTables === true,
    hasLiveFunction: hasLiveFunction === true,
    hasLiveIndex: hasLiveFunction === true && isIndexValid === true,
  };
}

function engineOf(version: string, isCitus: boolean): Engine {
  if (version.includes("CockroachDB")) return "cockroach";
  if (version.includes("-YB-")) return "yugabyte";
  return isCitus ? "citus" : "postgres";
}

/**
 * Creates the tables and functions in one transaction. If two processes race, one fails and finds
 * the schema when it connects again.
 */
export async function createSchema(query: Query, { dialect, hasSchema }: Probe): Promise<void> {
  // IF NOT EXISTS would require the right to create schemas, which the owner of a schema need not
  // have. Inside the transaction, Citus would propagate the owner role with the owner's privileges,
  // which do not suffice.
  if (!hasSchema) await query(`CREATE SCHEMA ${dialect.s}`);
  const statements = [
    ...tableStatements(dialect),
    ...readFunctions(dialect),
    ...writeFunctions(dialect),
    `INSERT INTO ${dialect.s}.head (id, version, store_id) VALUES (1, ${SCHEMA_VERSION}, '${randomUUID()}')`,
  ];
  for (const statement of ["BEGIN", ...statements, "COMMIT"]) await query(statement);
}

/** @throws Refusal unless this build can use the schema */
export async function checkVersion(query: Query, { s }: Dialect): Promise<void> {
  const [[version] = []] = await query(`SELECT version FROM ${s}.head WHERE id = 1`);
  if (version === undefined) throw new Refusal(REFUSALS.replaced);
  if (Number(version) !== SCHEMA_VERSION)
    throw new Refusal({
      what: `has schema version ${version}, and this build of Epoxy knows only version ${SCHEMA_VERSION}`,
      fix: "run the newer build that wrote it",
    });
}
