/**
 * Makes the data of the build in which it runs. Copy this folder's `.ts` files into `test/stored/`
 * of a checkout of the commit and run `npm ci && node --import tsx test/stored/make.ts COMMIT
 * [postgres]`. Then the new folder COMMIT belongs here.
 */
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { brotliCompressSync, constants } from "node:zlib";
import type { Key, ReplicaId } from "../../protocol/types.ts";
import { restore } from "../../server/backup/restore.ts";
import {
  DELETED,
  LAST,
  look,
  ONCE,
  openDatacenters,
  PURGED,
  type SimDatacenter,
  type Stored,
} from "./datacenters.ts";

const folder = process.argv[2] as string;
const { startDatabase } = await (process.argv[3] === "postgres"
  ? import("./postgres.ts")
  : import("./redis.ts"));
const empty = async () => {};
const ends: (() => Promise<void>)[] = [];
const takenMs = Date.now();
const t = { after: (end: () => Promise<void>) => ends.push(end) };
// In a build that takes the token base from the clock, the cluster is a restored one, so that its
// data and backup have such a base.
const hasTokenBase = existsSync(new URL("../../protocol/tokens.ts", import.meta.url));
const { cluster, datacenters } = await openDatacenters(
  t,
  [hasTokenBase ? restoreEmptyCluster : empty, empty, empty, empty],
  Date.now,
  startDatabase,
);
const [one, two] = datacenters as [SimDatacenter, SimDatacenter];
const voters = (...ids: number[]) =>
  cluster.replica(1).changeVoters(ids as ReplicaId[], { timeoutMs: 15_000 });

// Three epochs.
await cluster.begin();
await one.client.put("first", "1");
for (const datacenter of [2, 3]) {
  await cluster.join(datacenter);
  await copy(datacenter, "");
  await voters(...Array.from({ length: datacenter }, (_, i) => i + 1));
}
await Promise.all(
  datacenters
    .slice(0, 3)
    .flatMap(({ client }) => Array.from({ length: 10 }, () => client.add("counter", 1))),
);
await one.client.put("large", "l".repeat(2 ** 20));
// One datacenter is down from here on. So the others keep all instances, which are more than fit
// into one record of the conflict index.
cluster.isolate(3);
for (let i = 0; i < 300; i++)
  await fetch(`${(i % 2 === 0 ? one : two).url}/v1/kv/contested`, { method: "PUT", body: `${i}` });

// In a build that has an index of live keys: the first datacenter's is complete, and later
// tombstones are indexed as they are written.
if ("buildLiveIndex" in one.store) while (await one.store.buildLiveIndex(9, 250)) {}
// In a build of format 4 or later: some names of records are in small sets, and later ones are not
// yet.
for (const { store } of datacenters) if ("moveNames" in store) await store.moveNames(9);

const after = await positionOf(one);
const { client } = one;
await client.put("text", "ein Wort: größer");
await client.put("json", JSON.stringify({ list: [1, null, "a"], nested: { is: true } }));
await client.put("empty", "");
await client.put("binary", Uint8Array.of(0, 255, 128, 10));
await client.put(DELETED, "was here");
await client.delete(DELETED);
for (const key of [
  " ",
  "..",
  "a/b//c?d=%25#e",
  "ключ 🔑",
  "\u0000",
  new Uint8Array([0xff, 0xfe]),
  "n".repeat(1024),
])
  await two.client.put(key, "odd name");
await client.txn({
  checks: [{ key: "text", expectVersion: 1 }],
  commands: [
    { kind: "set", key: "both", value: "1" },
    { kind: "delete", key: "first" },
    { kind: "add", key: "counter", delta: 5 },
  ],
} as Parameters<typeof client.txn>[0]);
// In a build that has leases: one that lives on, with a key, and one that has ended.
const replica = cluster.replica(1);
if ("grantLease" in replica)
  for (const key of ["leased", "ended"]) {
    const { lease } = await replica.grantLease({
      ttlMs: 3_600_000,
      idempotencyKey: key,
      timeoutMs: 5_000,
    });
    const value = new TextEncoder().encode(key);
    await cluster.propose(1, { kind: "attach", key: key as Key, lease, expect: null, value });
    if (key === "ended") await replica.endLease({ lease, timeoutMs: 5_000 });
  }
// In a build of format 7 or later: a long lease, and the count that the first voter has stored for
// it.
if ("releaseLease" in replica) {
  await client.put("for a week", "1", { ttlMs: 7 * 24 * 3_600_000 });
  const shard = (await client.get("for a week"))?.lease?.slice(-2) as string;
  while ((await one.store.read("counts", [shard]))[0] === null)
    await new Promise((resolve) => setTimeout(resolve, 50));
}
// In a build of format 8 or later: a lease that counts its attachments, and a condition on a key's
// lease.
if (replica.report().format >= 8) {
  const { lease } = await client.get("for a week");
  await client.revokeLease(lease, { ifUnused: true });
  await client.put("for a week", "2", { lease });
  await client.checkAndSet("both", { expectPermanent: true }, "2");
}
// In a build of format 3 or later: what it writes beside that.
if ("keepPrevious" in replica) {
  await replica.keepPrevious();
  await client.put("listed", "1");
  await client.put("listed", "2", { ifExists: true } as Parameters<typeof client.put>[2]);
}
// In a build of format 5 or later: a cluster that has purged a tombstone, with a counter above the
// floor and a key that was deleted since.
let floor: number | undefined;
// Older builds call both the field of the report and the option `forgetting`.
if ("purgesTombstones" in replica.report() || "forgetting" in replica.report()) {
  await client.put(PURGED, "1");
  await client.delete(PURGED);
  await replica.upgradeFormat({
    timeoutMs: 15_000,
    check: empty,
    enablePurging: true,
    forgetting: true,
  });
  floor = 7;
  const forgetting = { day: 2, hour: Math.floor(takenMs / 3_600_000) - 2, floor };
  await replica.changeMembers((members) => ({ ...members, forgetting }), 5_000);
  await cluster.propose(1, { kind: "forget", key: PURGED as Key, version: 2 });
  await client.add("above", 1);
  await client.put("deleted since", "1");
  await client.delete("deleted since");
}
// Older builds leave out the limit.
await client.add("limited", 2, { max: 5 } as object);
const once = await client.add("once", 1, { idempotencyKey: ONCE });
await client.put(LAST, "");
await two.client.get(LAST);

// A learner in the middle of its snapshot transfer. The pages are small, since there is little
// data.
cluster.limits.snapshotPageEntries = 20;
await cluster.join(4);
const cursor = await copy(4, "", 5);

const seen = await look(one, after);
const backup = new Uint8Array(await (await fetch(`${one.url}/v1/backup`)).arrayBuffer());
// Builds without the time of the last backup refuse this.
const header = Buffer.from(backup.subarray(0, backup.indexOf(10))).toString();
await fetch(`${one.url}/v1/backup/confirm`, {
  method: "POST",
  headers: { "content-type": "application/json" },
  body: header,
});
// One that only its owner and another datacenter have seen.
cluster.intercept(({ request, to }) =>
  request.kind === "preAccept" && to === 1 ? "replyLost" : "lost",
);
await two.client.put("undecided", "1", { timeoutMs: 500 }).catch(() => undefined);
await cluster.stop();

const parts = [...(await Promise.all(datacenters.map(({ database }) => database.dump()))), backup];
// Together, since the datacenters have much the same.
const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 };
const data = brotliCompressSync(Buffer.concat(parts), { params });
const stored: Stored = {
  takenMs,
  seen,
  after,
  once,
  cursor,
  floor,
  lengths: parts.map(({ length }) => length),
};
mkdirSync(folder, { recursive: true });
writeFileSync(join(folder, "data.br"), data);
writeFileSync(join(folder, "stored.json"), `${JSON.stringify(stored, null, 1)}\n`);
for (const end of ends) await end();

async function restoreEmptyCluster({ url }: SimDatacenter["database"]): Promise<void> {
  const old = await openDatacenters(t, [empty], Date.now, startDatabase);
  await old.cluster.begin();
  const bytes = new Uint8Array(
    await (await fetch(`${old.datacenters[0]?.url}/v1/backup`)).arrayBuffer(),
  );
  await restore({ name: "a backup", read: () => Readable.from([bytes]) }, url, () => {});
}

/** As the replica workflow does. @returns where it is after so many pages */
async function copy(
  datacenter: number,
  from: string,
  pages = Number.POSITIVE_INFINITY,
): Promise<string> {
  let cursor = from;
  for (let i = 0, done = false; !done && i < pages; i++)
    ({ cursor, done } = await cluster
      .replica(datacenter)
      .learnPage({ source: 1 as ReplicaId, cursor }));
  return cursor;
}

async function positionOf({ client }: SimDatacenter): Promise<string> {
  for await (const { id } of client.watch({ gapFirst: true })) return id;
  throw new Error("the watch ended");
}
