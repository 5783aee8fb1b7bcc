/** Backups that are interrupted or that overlap. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { backupLines, type Head } from "../../server/backup/write.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { until } from "../support/wait.ts";
import { runCli } from "./api-stub.ts";
import { begin } from "./partial-backup.ts";

test("a backup exits with 4 and leaves no file if its connection breaks", async (t) => {
  const { url, folder, args } = await begin(t, (response) => response.destroy());
  const { code, stderr } = await runCli(args);
  assert.equal(code, 4, stderr);
  assert.ok(stderr.includes(`the backup from ${url} broke off`), stderr);
  assert.match(stderr, /nothing of it was kept.*another datacenter/is);
  assert.deepEqual(readdirSync(folder), []);
});

test("a backup reports an unwritable file without waiting for a stalled datacenter", async (t) => {
  const { url } = await begin(t, () => undefined);
  const { code, stderr } = await runCli(["--api", url, "backup", "/none/file"]);
  assert.equal(code, 1);
  assert.match(stderr, /\/none\/file cannot be written: no such file/);
});

async function backupWith(fields: Partial<Head> = {}): Promise<string> {
  const store = openMemoryStore({ disk: createMemoryDisk(), processId: "source" });
  await store.transact((tx) =>
    tx.put({ kind: "value", id: "key", record: { value: Buffer.from("zürich"), version: 1 } }),
  );
  const head = {
    epoxyBackup: 2,
    cluster: "test",
    clusterId: "c",
    replica: 1,
    epoch: 1,
    takenAt: "2026-01-01T00:00:00.000Z",
    ...fields,
  };
  return text(backupLines(store, head, defaultLimits));
}

for (const order of [
  [0, 1],
  [1, 0],
]) {
  test(`overlapping backups both succeed and leave the newer one, if the ${order[0] === 0 ? "older" : "newer"} ends first`, async (t) => {
    const backups = [await backupWith(), await backupWith({ takenAt: "2026-01-01T00:00:01.000Z" })];
    const responses: ServerResponse[] = [];
    const { folder, args } = await begin(t, (response) => responses.push(response), "{");
    const runs = [];
    for (const count of [1, 2]) {
      runs.push(runCli([...args, "--no-confirm"]));
      await until(
        "the run writes",
        () => responses.length === count && readdirSync(folder).length === count,
      );
    }
    for (const run of order) {
      responses[run].end(backups[run].slice(1));
      assert.equal((await runs[run]).code, 0);
    }
    assert.deepEqual(
      [readdirSync(folder), readFileSync(join(folder, "epoxy.backup"), "utf8")],
      [["epoxy.backup"], backups[1]],
    );
  });
}

test("a backup deletes the partial files of killed runs, and no other file", async (t) => {
  const { folder, args } = await begin(t, (response) => response.end(), await backupWith());
  const others = ["epoxy.backup.monday.part", "other.backup.part"];
  for (const name of ["epoxy.backup.part", "epoxy.backup.0123abcd.part", ...others]) {
    writeFileSync(join(folder, name), "");
    utimesSync(join(folder, name), 0, 0);
  }
  assert.equal((await runCli(args)).code, 0);
  assert.deepEqual(readdirSync(folder).sort(), ["epoxy.backup", ...others]);
});
