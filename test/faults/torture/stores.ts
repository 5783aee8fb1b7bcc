/**
 * Assigns a store to each datacenter of a campaign's cluster. failpoints/store.mjs passes the
 * assignment to its processes.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Database } from "./databases.ts";

export const storeKinds = ["redis", "postgres", "citus"] as const;
export type StoreKind = (typeof storeKinds)[number];

export type Stores = {
  kindOf(datacenter: number): StoreKind;
  /** null: the datacenter uses its own Redis. Otherwise that Redis is idle. */
  databaseOf(datacenter: number): Database | null;
  /**
   * Gives each datacenter the store of the next one, from the next start of its processes. All
   * stores must be empty.
   */
  rotate(): void;
  /** The `storeCapacity` of the datacenter's processes, from their next start. */
  setCapacity(datacenter: number, bytes: number | null): void;
  stop(): Promise<void>;
};

/** @param kinds the store of each datacenter. Further datacenters use Redis */
export async function startStores(
  kinds: readonly StoreKind[],
  failpoints: string,
): Promise<Stores> {
  const databases: (Database | null)[] = [];
  const stop = async () => void (await Promise.all(databases.map((database) => database?.stop())));
  try {
    // Imported on demand, because it loads the PostgreSQL driver.
    for (const [i, kind] of kinds.entries())
      databases.push(
        kind === "redis" ? null : await (await import("./databases.ts")).startDatabase(kind, i + 1),
      );
  } catch (error) {
    await stop();
    throw error;
  }
  let first = 0;
  const indexOf = (datacenter: number) =>
    datacenter > kinds.length ? kinds.length : (first + datacenter - 1) % kinds.length;
  const databaseOf = (datacenter: number) => databases[indexOf(datacenter)] ?? null;
  const assign = () => {
    for (let datacenter = 1; datacenter <= kinds.length; datacenter++) {
      const database = databaseOf(datacenter);
      writeFileSync(
        join(failpoints, `dc-${datacenter}.store`),
        database?.proxy.through(database.url) ?? "",
      );
    }
  };
  assign();
  return {
    kindOf: (datacenter) => kinds[indexOf(datacenter)] ?? "redis",
    databaseOf,
    setCapacity: (datacenter, bytes) =>
      writeFileSync(join(failpoints, `dc-${datacenter}.capacity`), `${bytes ?? ""}`),
    rotate() {
      first++;
      assign();
    },
    stop,
  };
}
