/**
 * Opens or inspects the database that a URL names. The PostgreSQL driver is loaded only for a
 * PostgreSQL URL.
 */

import { EpoxyError } from "../../protocol/errors.ts";
import type { DatabaseStore, DatabaseStoreOptions, Inspector } from "../../store/database.ts";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { assertPackageUnchanged } from "../build-name.ts";
import { databaseOf, printableStoreUrl } from "../settings/store.ts";

/** @throws EpoxyError notReady saying which database cannot be used, and why */
export async function openStore(options: DatabaseStoreOptions): Promise<DatabaseStore> {
  const database = databaseOf(options.url);
  const open =
    database === "Redis"
      ? openRedisStore
      : (await import("../../store/postgres/store.ts")).openPostgresStore;
  assertPackageUnchanged();
  try {
    return await open(options);
  } catch (cause) {
    if (
      !(cause instanceof EpoxyError) ||
      cause.code !== "notReady" ||
      !cause.message.startsWith(database)
    )
      throw cause;
    const message = `${database} at ${printableStoreUrl(options.url)}${cause.message.slice(database.length)}`;
    throw new EpoxyError("notReady", message, {}, { cause });
  }
}

export async function inspectStore(url: string, timeoutMs?: number): Promise<Inspector> {
  const inspect =
    databaseOf(url) === "Redis"
      ? inspectRedis
      : (await import("../../store/postgres/inspect.ts")).inspectPostgres;
  return inspect(url, timeoutMs);
}
