/**
 * Data stored by earlier builds opens intact. `make.ts` has made a folder for the build that began
 * each format.
 */

import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { brotliDecompressSync } from "node:zlib";
import { BASE_FORMAT, formatOf } from "../../protocol/format.ts";
import type { Footprint, ReplicaId } from "../../protocol/types.ts";
import { restore } from "../../server/backup/restore.ts";
import { runCli } from "../cli/api-stub.ts";
import { until } from "../support/wait.ts";
import {
  type Database,
  DELETED,
  keysOf,
  look,
  ONCE,
  openDatacenters,
  PURGED,
  type SimDatacenter,
  type Stored,
} from "./datacenters.ts";

const here = new URL(".", import.meta.url);
const FIRST_RELEASE = "45021fa";
const ON_POSTGRES = ["492f228", "6dfb566"];
const folders = readdirSync(here, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);

/** Every folder is in one group. */
export const builds = {
  firstRelease: [FIRST_RELEASE],
  postgres: ON_POSTGRES,
  later: folders.filter((name) => name !== FIRST_RELEASE && !ON_POSTGRES.includes(name)),
};

export function testBuild(name: string, startDatabase: () => Promise<Database>): void {
  const { takenMs, lengths, ...stored } = JSON.parse(
    readFileSync(new URL(`${name}/stored.json`, here), "utf8"),
  ) as Stored;
  const data = brotliDecompressSync(readFileSync(new URL(`${name}/data.br`, here)));
  const parts = lengths.map((length, i) => {
    const at = lengths.slice(0, i).reduce((sum, each) => sum + each, 0);
    return data.subarray(at, at + length);
  });
  const backup = parts.pop() as Buffer;
  const { tokenBase } = JSON.parse(backup.subarray(0, backup.indexOf("\n")).toString()) as {
    tokenBase?: number;
  };
  const startMs = performance.now();
  /** Idempotency keys expire after a day. */
  const wallMs = () => Math.round(takenMs + performance.now() - startMs);

  test(`${name}: datacenters restart from its stored data, and lift its format`, async (t) => {
    const { cluster, datacenters } = await openDatacenters(
      t,
      parts.map((dump) => (database) => database.load(dump)),
      wallMs,
      startDatabase,
    );
    const [one, two, three, four] = datacenters as [
      SimDatacenter,
      SimDatacenter,
      SimDatacenter,
      SimDatacenter,
    ];
    const [{ links }] = await one.store.read("chain", [""]);
    const format = formatOf(links[0]);
    for (const datacenter of [1, 2, 3])
      await until(`${datacenter} serves in the base format`, () => {
        const report = cluster.replica(datacenter).report();
        return report.problems.length === 0 && report.format === BASE_FORMAT;
      });
    assert.equal(cluster.replica(1).report().purgesTombstones, stored.floor !== undefined);
    const [index] = await one.store.read("index", ["kcontested" as Footprint]);
    assert.ok(index?.older !== undefined, "an index with pages, which is format 2 of the records");
    const { keys, ...seen } = await look(one, stored.after);
    // No client got the outcome of this one.
    const now = { keys: keys.filter(({ key }) => key !== "undecided"), ...seen };
    assert.deepEqual(asThen(now, stored.seen), stored.seen);
    assert.deepEqual(await two.client.add("once", 1, { idempotencyKey: ONCE }), stored.once);

    if (format >= 7) await hasDeletedValuesAndCounts(one);
    if (format >= 9) assert.equal((await two.store.read("resync", [""]))[0].transfer, null);
    if (name === "ed0627d") assert.notEqual((await one.store.read("backup", [""]))[0], null);
    await writePurged(two, stored);
    if (tokenBase !== undefined) assert.equal(await tokenBaseAt(two), tokenBase);
    await three.client.put("text", "new", { ifVersion: 1 });
    assert.equal((await one.client.get("text"))?.value, "new");
    let copied = 0;
    for (let cursor = stored.cursor, done = false; !done; ) {
      const page = await cluster.replica(4).learnPage({ source: 1 as ReplicaId, cursor });
      copied += page.copied;
      ({ cursor, done } = page);
    }
    const { records } = await one.store.summary();
    assert.ok(
      copied < Number(records) / 2,
      `the snapshot transfer resumes: ${copied} of ${records} records`,
    );
    await cluster.replica(1).changeVoters([1, 2, 3, 4] as ReplicaId[], { timeoutMs: 15_000 });
    assert.equal((await four.client.get("text"))?.value, "new");
    await until(
      "all hold the same",
      async () =>
        new Set(await Promise.all(datacenters.map(({ store }) => store.digest()))).size === 1,
    );
    const verified = await runCli(["verify", "--api", one.url]);
    assert.match(verified.stdout, /records checked in dc-1, dc-2, dc-3, dc-4: no differences/);
    assert.equal(verified.code, 0, verified.stderr);
    if (one.store.database === "Redis") await movesNames(one);
    await listsLiveKeys(one);
    if (format >= 7) await releasesLease(one, format >= 8 ? 1 : undefined);
  });

  test(`${name}: a cluster begins from its backup`, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), "epoxy-stored-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "epoxy.backup");
    writeFileSync(file, backup);
    const { cluster, datacenters } = await openDatacenters(
      t,
      [({ url }) => restore(file, url, () => {})],
      wallMs,
      startDatabase,
    );
    await cluster.begin();
    assert.deepEqual(
      asThen(await keysOf(datacenters[0] as SimDatacenter), stored.seen.keys),
      stored.seen.keys,
    );
    await writePurged(datacenters[0] as SimDatacenter, stored);
    assert.ok((await tokenBaseAt(datacenters[0] as SimDatacenter)) > (tokenBase ?? 0));
  });
}

async function hasDeletedValuesAndCounts({ url, client, store }: SimDatacenter): Promise<void> {
  const { deletions } = await (await fetch(`${url}/v1/deletions`)).json();
  const [unwatched, leased, watched] = [DELETED, "ended", "deleted since"].map((name) =>
    deletions.find(({ key }) => key === name),
  );
  assert.deepEqual(
    [unwatched.value, leased.value, leased.lease.length, watched.value],
    ["was here", "ended", 32, "1"],
  );
  const { lease } = await client.get("for a week");
  assert.equal((await store.read("counts", [lease.slice(-2)]))[0].counts[0].lease, lease);
}

async function releasesLease(
  { client, store }: SimDatacenter,
  attachments: number | undefined,
): Promise<void> {
  const { lease } = await client.get("for a week");
  assert.equal((await store.read("lease", [lease]))[0].attachments, attachments);
  assert.equal(await client.revokeLease(lease, { ifUnused: true }), false);
  await client.delete("for a week");
  assert.equal(await client.revokeLease(lease, { ifUnused: true }), true);
}

async function tokenBaseAt({ client }: SimDatacenter): Promise<number> {
  const lease = await client.lease();
  await lease.revoke();
  return lease.tokenBase;
}

/** No version comes again: spec/TOMBSTONES.md. */
async function writePurged(
  { client }: SimDatacenter,
  { floor }: Pick<Stored, "floor">,
): Promise<void> {
  if (floor === undefined) return;
  await client.put(PURGED, "again");
  assert.equal((await client.get(PURGED))?.version, floor + 1);
}

/** In the newest format names of records are elsewhere. */
async function movesNames(one: SimDatacenter): Promise<void> {
  const keys = await keysOf(one);
  const names = await one.store.stateNames({ prefix: "", after: null, limit: 100_000 });
  let moved = 0;
  while (await one.store.moveNames(1)) moved++;
  assert.ok(moved > 0);
  assert.deepEqual(await keysOf(one), keys);
  assert.deepEqual(await one.store.stateNames({ prefix: "", after: null, limit: 100_000 }), names);
}

/** The server builds the index of live keys by itself. */
async function listsLiveKeys({ store }: SimDatacenter): Promise<void> {
  const all = { after: null, limit: 1_000 };
  const keys = await store.recordIds("value", all);
  const states = await store.read("value", keys);
  const live = keys.filter((_, i) => states[i]?.value !== null);
  assert.ok(keys.includes(DELETED) && !live.includes(DELETED));
  await until("lists skip the tombstones", async () =>
    isDeepStrictEqual(await store.recordIds("value", { ...all, live: true }), live),
  );
  assert.deepEqual(await store.recordIds("value", all), keys);
}

/** Without the fields that responses have gained since. */
function asThen(now: unknown, then: unknown): unknown {
  if (Array.isArray(now) && Array.isArray(then)) return now.map((each, i) => asThen(each, then[i]));
  if (typeof now !== "object" || typeof then !== "object" || now === null || then === null)
    return now;
  const fields = Object.entries(now).filter(([name]) => name in then);
  return Object.fromEntries(
    fields.map(([name, value]) => [name, asThen(value, (then as Record<string, unknown>)[name])]),
  );
}
