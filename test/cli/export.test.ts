/** An export is a snapshot with its TTLs and its time, or it fails. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readImport } from "../../console/screens/keys/read-import.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { DAY_MS, importStage, keyLinesOf } from "./import-stage.ts";

const HOUR_MS = 3_600_000;
const entriesOf = (text: string) =>
  keyLinesOf(text)
    .match(/.+/g)
    .map((line) => JSON.parse(line));

/** An export of that age, with a key for each TTL. */
function exportOf(ageMs: number, ttlsMs: Record<string, number>): string {
  const entries = Object.entries(ttlsMs).map(([key, ttlMs]) => ({ key, value: "v", ttlMs }));
  const takenAt = new Date(Date.now() - ageMs).toISOString();
  return [{ epoxyExport: 1, takenAt }, ...entries, { end: { keys: entries.length, stale: false } }]
    .map((line) => `${JSON.stringify(line)}\n`)
    .join("");
}

async function hoursOf(client, key: string): Promise<number> {
  const { bytes } = await client.raw(`/v1/leases/${(await client.get(key)).lease}`);
  return Math.round(JSON.parse(Buffer.from(bytes)).ttlMs / HOUR_MS);
}

test("an export has all or none of a transaction that is executed while it runs", async (t) => {
  const { run, fill } = await importStage(t);
  // They fill the first page, so that a and z are on different ones.
  for (const part of [0, 1])
    await fill(Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`m/${part}/${i}`, ""])));
  await fill({ a: "0", z: "0" });
  let isDone = false;
  const exporting = run("export", {
    aroundList: (list, query) => list(query).finally(() => fill({ a: "list", z: "list" })),
  }).finally(() => (isDone = true));
  for (let i = 1; !isDone; i++) await fill({ a: `${i}`, z: `${i}` });
  const entries = entriesOf((await exporting).stdout);
  assert.deepEqual([entries.length, entries[0].value], [1_002, entries.at(-1).value]);
});

for (const options of ["", "--no-snapshot"])
  test(`${`export ${options}`.trim()} fails without a quorum, and writes no trailer`, async (t) => {
    const { run, fill, cluster } = await importStage(t);
    await fill({ a: "1" });
    cluster.isolate(1);
    const { code, stdout } = await run(`export ${options}`.trim());
    assert.equal(code, 4);
    assert.match(stdout, /^\{"epoxyExport":1,.*\n$/);
  });

test("a snapshot that is too large for memory names --no-snapshot", async (t) => {
  const { run, fill } = await importStage(t);
  await fill({ a: "1" });
  const aroundSnapshot = (snapshot, query) =>
    snapshot({ ...query, onPage: undefined, maxBytes: 1 });
  const { code, stderr } = await run("export", { aroundSnapshot });
  assert.match(stderr, /memory limit.*epoxy export --no-snapshot/);
  assert.equal(code, 1);
});

test("the options that spell out the default change nothing", async (t) => {
  const { run, fill } = await importStage(t);
  await fill({ a: "1" });
  const timeless = async (words: string) =>
    (await run(words)).stdout.replace(/"takenAt":"[^"]+"/, "");
  assert.equal(await timeless("export --snapshot --verifiable --ttls"), await timeless("export"));
});

test("a key keeps its TTL if it is written with a new one after the snapshot", async (t) => {
  const { run, client } = await importStage(t);
  await client.put("session", "1", { ttlMs: DAY_MS });
  const renew = () =>
    client.put("session", "2", { ttlMs: DAY_MS }).then(() => virtualClock.sleep(5_000));
  const { stdout } = await run("export", {
    aroundSnapshot: (snapshot, query) => snapshot(query).finally(renew),
  });
  const [{ value, ttlMs }] = entriesOf(stdout);
  assert.deepEqual([value, Math.round(ttlMs / DAY_MS)], ["1", 1]);
});

test("many TTLs are listed at once, unless the token is limited to a prefix", async (t) => {
  const tokens = [
    { scope: "admin", token: new Secret("admin") },
    { scope: "read", token: new Secret("team"), prefix: "s/" },
  ];
  const { run, client, paths } = await importStage(t, { tokens }, "admin");
  await Promise.all(
    Array.from({ length: 300 }, (_, i) => client.put(`s/${i}`, "", { ttlMs: DAY_MS })),
  );
  for (const [EPOXY_TOKEN, requests] of [
    ["admin", 1],
    ["team", 301],
  ]) {
    const { stdout } = await run("export s/", { env: { EPOXY_TOKEN } });
    const withTtl = entriesOf(stdout).filter(({ ttlMs }) => Math.round(ttlMs / DAY_MS) === 1);
    assert.deepEqual([withTtl.length, paths.splice(0).length], [300, requests]);
  }
});

for (const options of ["--if-absent", "--overwrite", "--split"])
  test(`import ${options} subtracts the file's age from each TTL, and leaves out expired keys`, async (t) => {
    const { run, client, stored } = await importStage(t);
    const input = exportOf(5 * HOUR_MS, { ended: 4 * HOUR_MS, open: DAY_MS });
    const { code, stderr } = await run(`import - ${options}`, { input });
    assert.match(stderr, /1 key has expired since the export/);
    assert.deepEqual([code, await stored(), await hoursOf(client, "open")], [0, { open: "v" }, 19]);
  });

test("the console leaves out expired keys", async (t) => {
  const file = new Blob([exportOf(5 * HOUR_MS, { ended: 4 * HOUR_MS, open: DAY_MS })]);
  const { entries } = await readImport(file, { signal: t.signal, mayWrite: () => true });
  assert.deepEqual(
    entries.map(({ key }) => key),
    ["open"],
  );
});

for (const options of ["--overwrite", "--split"])
  test(`import ${options} leaves out a key that expires before its turn`, async (t) => {
    const { run, stored } = await importStage(t);
    const first = Array.from({ length: 64 }, (_, i) => [`a${i}`, DAY_MS]);
    const input = exportOf(0, { ...Object.fromEntries(first), late: HOUR_MS });
    const { now } = Date;
    let aheadMs = 0;
    t.mock.method(Date, "now", () => now() + aheadMs);
    const { stdout, stderr } = await run(`import - ${options}`, {
      input,
      aroundPut: (send) => send().finally(() => (aheadMs = 2 * HOUR_MS)),
    });
    assert.match(stderr, /1 key has expired since the export/);
    assert.deepEqual([stdout, await stored("late")], ["64 keys written\n", {}]);
  });

test("a header from the future does not lengthen a TTL", async (t) => {
  const { run, client } = await importStage(t);
  await run("import -", { input: exportOf(-5 * HOUR_MS, { open: DAY_MS }) });
  assert.equal(await hoursOf(client, "open"), 24);
});

test("a header whose time is invalid refuses the file", async (t) => {
  const { run, stored } = await importStage(t);
  for (const takenAt of ["yesterday", "2026-03-01T14:05:00", 1, null]) {
    const header = JSON.stringify({ epoxyExport: 1, takenAt });
    const input = exportOf(0, { open: DAY_MS }).replace(/.*/, header);
    assert.match((await run("import -", { input })).stderr, /line 1: "takenAt" must be a time/);
  }
  assert.deepEqual(await stored(), {});
});
