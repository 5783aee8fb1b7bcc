/** The spool of `epoxy export` gives what a snapshot in memory gives. */
import assert from "node:assert/strict";
import { fstatSync, readdirSync, readlinkSync } from "node:fs";
import { test } from "node:test";
import { createSnapshotSpool } from "../../cli/snapshot-spool.ts";
import { importStage } from "./import-stage.ts";

const nameOf = (i: number) => `k/${String(i).padStart(4, "0")}`;

async function filled(t) {
  const stage = await importStage(t);
  for (let from = 0; from < 2_500; from += 500)
    await stage.fill(
      Object.fromEntries(Array.from({ length: 500 }, (_, i) => [nameOf(from + i), "é\u2028\n"])),
    );
  return stage;
}

async function spooled(t, memoryBytesMax: number, snapshot) {
  const spool = createSnapshotSpool(memoryBytesMax);
  t.after(spool.close);
  const entries = [];
  for await (const page of (await spool.read({ snapshot }, {})).pages) entries.push(...page);
  return entries;
}

for (const [where, memoryBytesMax] of [
  ["in memory", 2 ** 30],
  ["partly in a file", 200_000],
  ["in a file", 0],
] as const)
  test(`a scan ${where} gets the changes to keys that it has passed`, async (t) => {
    const { client } = await filled(t);
    const change = async () => {
      await client.put("a/new", "first of all");
      await client.put(`${nameOf(500)}/new`, new Uint8Array([255]));
      await client.put(nameOf(999), "changed");
      await client.delete(nameOf(0));
      await client.delete(nameOf(2_499));
    };
    const entries = await spooled(t, memoryBytesMax, ({ onPage }) =>
      client.snapshot({
        onPage: (page, isFirst) => onPage(page, isFirst).then(() => isFirst && change()),
      }),
    );
    assert.equal(entries[0].key, "a/new");
    assert.deepEqual(entries, (await client.snapshot()).entries);
  });

test("a snapshot that starts again leaves nothing of its earlier pages", async (t) => {
  const { client } = await filled(t);
  const entries = await spooled(t, 0, async (options) => {
    await client.snapshot(options);
    await client.deletePrefix("k/1");
    return client.snapshot(options);
  });
  assert.equal(entries.length, 1_500);
  assert.deepEqual(entries, (await client.snapshot()).entries);
});

test("large changed values come in small pages", async (t) => {
  const { client, fill } = await importStage(t);
  await fill({ z: "last" });
  const value = "x".repeat(300_000);
  const spool = createSnapshotSpool(0);
  t.after(spool.close);
  const snapshot = async ({ onPage }) => {
    const taken = await client.snapshot({ onPage });
    await onPage(
      [..."abc"].map((key) => ({ key, value, version: 1 })),
      false,
    );
    return taken;
  };
  const pages = [];
  for await (const page of (await spool.read({ snapshot }, {})).pages)
    pages.push(page.map(({ key }) => key));
  assert.deepEqual(pages, [["a"], ["b"], ["c"], ["z"]]);
});

/** The spool's files have no name, so only this process's descriptors show them. */
function openCopies() {
  const isCopy = (fd: string) => {
    try {
      return /epoxy-copy-.* \(deleted\)$/.test(readlinkSync(`/proc/self/fd/${fd}`));
    } catch {
      return false; // The descriptor of the listing itself is closed by now.
    }
  };
  return readdirSync("/proc/self/fd")
    .filter(isCopy)
    .map((fd) => fstatSync(Number(fd)))
    .map(({ size, mode }) => ({ size, mode: mode & 0o777 }));
}

test("the private file holds only the latest scan, until the spool is closed", {
  skip: process.platform !== "linux" && "it needs /proc",
}, async (t) => {
  const { client } = await filled(t);
  const spool = createSnapshotSpool(0);
  t.after(spool.close);
  await spool.read(client, {});
  const [first] = openCopies();
  assert.equal(first.mode, 0o600);
  await spool.read(client, {});
  assert.deepEqual(openCopies(), [first]);
  await spool.close();
  assert.deepEqual(openCopies(), []);
});

test("a folder that cannot take the file is named", async (t) => {
  const { client, fill } = await importStage(t);
  await fill({ a: "1" });
  const { TMPDIR } = process.env;
  process.env["TMPDIR"] = "/dev/null/none";
  const reading = spooled(t, 0, client.snapshot).finally(() => {
    if (TMPDIR === undefined) delete process.env["TMPDIR"];
    else process.env["TMPDIR"] = TMPDIR;
  });
  await assert.rejects(reading, /a copy of the export in \/dev\/null\/none \(TMPDIR/);
});
