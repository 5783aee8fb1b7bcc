/**
 * Datacenters in this process over real databases, each with its API. `make.ts` runs this file in
 * older builds too.
 */

import { createHash } from "node:crypto";
import { type Client, createClient, type ListResponse } from "../../epoxy-client/src/client.ts";
import { buildApp } from "../../server/app.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { fakeDeps } from "../server/fake-replica.ts";
import { createMemoryCluster } from "../support/steady-cluster.ts";
import type { MemoryCluster } from "../support/virtual-cluster.ts";

/** A running database of one datacenter. */
export type Database = {
  readonly url: string;
  open(): Promise<DatabaseStore>;
  /** Its contents as a file that `load` takes. */
  dump(): Promise<Uint8Array>;
  load(dump: Uint8Array): Promise<void>;
  stop(): Promise<void>;
};

export type SimDatacenter = {
  readonly database: Database;
  readonly store: DatabaseStore;
  readonly url: string;
  readonly client: Client;
};

/** The last key that `make.ts` writes. */
export const LAST = "last";
export const DELETED = "deleted";
/** Written twice, and then purged. Only builds since format 5 purge tombstones. */
export const PURGED = "forgotten";
export const ONCE = "asked twice";

/** Puts data into the database of a datacenter before its server starts. */
export type Fill = (database: Database) => Promise<unknown>;

/** @param fills one for each datacenter @param wallMs what their clocks say */
export async function openDatacenters(
  t: { after(end: () => Promise<void>): void },
  fills: readonly Fill[],
  wallMs: () => number,
  startDatabase: () => Promise<Database>,
): Promise<{ readonly cluster: MemoryCluster; readonly datacenters: readonly SimDatacenter[] }> {
  const ends: (() => Promise<unknown>)[] = [];
  t.after(async () => {
    for (const end of ends.reverse()) await end();
  });
  const disks: Pick<SimDatacenter, "database" | "store">[] = [];
  for (const fill of fills) {
    const database = await startDatabase();
    ends.push(() => database.stop());
    await fill(database);
    const store = await database.open();
    ends.push(() => store.close());
    disks.push({ database, store });
  }
  const cluster = await createMemoryCluster({ datacenters: fills.length, wallMs, learns: false });
  ends.push(() => cluster.stop());
  const datacenters: SimDatacenter[] = [];
  for (const [i, disk] of disks.entries()) {
    await cluster.process(i + 1).stop();
    const { replica } = await cluster.start(i + 1, { store: () => disk.store });
    const app = buildApp(fakeDeps({ replica, store: disk.store }));
    ends.push(() => app.close());
    const url = await app.listen({ host: "127.0.0.1", port: 0 });
    const client = createClient({ endpoints: [url] });
    ends.push(() => client.close());
    datacenters.push({ ...disk, url, client });
  }
  return { cluster, datacenters };
}

type Keys = ListResponse["entries"];
export type Seen = {
  readonly keys: Keys;
  readonly deletedVersion: number;
  readonly changes: readonly unknown[];
};

/**
 * What is known of a build's data: the dump of each datacenter and a backup, in one compressed
 * file.
 */
export type Stored = {
  readonly takenMs: number;
  /** What clients saw at the first datacenter, and the position at which their watch began. */
  readonly seen: Seen;
  readonly after: string;
  /** The response to a request with the idempotency key ONCE. */
  readonly once: unknown;
  /** The progress of the last datacenter's snapshot transfer. */
  readonly cursor: string;
  /** The next version of PURGED is the one after this. Older builds have none. */
  readonly floor?: number | undefined;
  /** Of the parts of the file. */
  readonly lengths: readonly number[];
};

/**
 * What clients see at a datacenter: its keys, the version of a deleted one, and the changes after a
 * position.
 */
export async function look(datacenter: SimDatacenter, after: string): Promise<Seen> {
  const deleted = await fetch(`${datacenter.url}/v1/kv/${DELETED}?read=local`, {
    headers: { accept: "application/json" },
  });
  const { error } = (await deleted.json()) as { error: { version: number } };
  const changes: unknown[] = [];
  for await (const event of datacenter.client.watch({ after })) {
    changes.push(event);
    if (event.data?.key === LAST) break;
  }
  return {
    keys: await keysOf(datacenter),
    deletedVersion: error.version,
    changes: withHashes(changes),
  };
}

export async function keysOf({ client }: SimDatacenter): Promise<Keys> {
  const keys: Keys[number][] = [];
  for (let cursor: string | null | undefined; cursor !== null; ) {
    const page: ListResponse = await client.list({ limit: 7, cursor, read: "local" });
    keys.push(...page.entries);
    cursor = page.cursor;
  }
  return withHashes(keys);
}

/** The same with the hashes of long texts in their place. */
function withHashes<T>(answer: T): T {
  const short = (_: string, value: unknown) =>
    typeof value === "string" && value.length > 100
      ? createHash("sha256").update(value).digest("hex")
      : value;
  return JSON.parse(JSON.stringify(answer, short)) as T;
}
