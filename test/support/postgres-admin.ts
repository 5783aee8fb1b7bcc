/** What an operator does to a PostgreSQL that a test has started. */
import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import pg from "pg";
import type { TestPostgres } from "./postgres.ts";
import { until } from "./wait.ts";

/**
 * Runs SQL on a connection of its own. Without `values` it may have several statements.
 * @returns the rows of the last one
 */
export async function sql(url: string, text: string, values?: unknown[]): Promise<unknown[][]> {
  const client = await connectTo(url);
  try {
    const results = [
      await client.query({ text, rowMode: "array", ...(values === undefined ? {} : { values }) }),
    ].flat();
    return results.at(-1)?.rows ?? [];
  } finally {
    await client.end();
  }
}

/** The first column of the first row. */
export async function sqlValue(url: string, text: string, values?: unknown[]): Promise<unknown> {
  return (await sql(url, text, values))[0]?.[0];
}

export async function connectTo(url: string): Promise<pg.Client> {
  const client = new pg.Client({ connectionString: url });
  // A query in flight gets the error too.
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

export function withParameters(url: string, parameters: Readonly<Record<string, string>>): string {
  const changed = new URL(url);
  for (const [name, value] of Object.entries(parameters)) changed.searchParams.set(name, value);
  return changed.href;
}

/**
 * Changes a setting of a running server. Resolves when the postmaster has reloaded it, so every
 * session has it from its next statement on.
 *
 * @param value as `SHOW` prints it
 */
export async function alterSystem(
  { adminUrl }: TestPostgres,
  name: string,
  value: string,
): Promise<void> {
  await sql(adminUrl, `ALTER SYSTEM SET ${name} = ${pg.escapeLiteral(value)}`);
  await sql(adminUrl, "SELECT pg_reload_conf()");
  await until(
    `${name} is '${value}'`,
    async () => (await sqlValue(adminUrl, `SHOW ${name}`)) === value,
  );
}

/**
 * Copies the data directory of the stopped server, as a disk snapshot does, and starts the server
 * again.
 *
 * @returns a function that restarts the server from the copy, on the same timeline
 */
export async function snapshotFiles(server: TestPostgres): Promise<() => Promise<void>> {
  const copy = join(server.folder, "snapshot");
  await server.shutDown();
  await replace(copy, server.data);
  await server.restart();
  return async () => {
    await server.kill();
    await replace(server.data, copy);
    await server.restart();
  };
}

async function replace(target: string, source: string): Promise<void> {
  await rm(target, { recursive: true, force: true });
  await cp(source, target, { recursive: true });
}
