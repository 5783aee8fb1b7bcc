/** `epoxy import BACKUP --only PREFIX`. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { importStage } from "./import-stage.ts";

const lease = { id: "1".repeat(32), ttlMs: 5_000 };
const OTHER = "--allow otherCluster";
const released = (name: string) =>
  readFileSync(new URL(`../stored/${name}.ndjson`, import.meta.url));

function backupOf(format: number, entries: readonly (readonly unknown[])[]): string {
  const lines = entries.map(([key, value, lease], version) => ({ key, value, version, lease }));
  const text = [{ epoxyBackup: format }, ...lines, ...(format === 3 ? [{ floor: 0 }] : [])]
    .map((line) => `${JSON.stringify(line)}\n`)
    .join("");
  const sha256 = createHash("sha256").update(text).digest("hex");
  return `${text}${JSON.stringify({ end: { entries: lines.length, keys: lines.length, sha256 } })}\n`;
}

for (const format of [1, 2, 3])
  test(`a backup of format ${format} gives the last value of each key in the prefix, and overwrites only if told to`, async (t) => {
    const { run, save, fill, stored } = await importStage(t);
    const first = {
      "é/a": "first",
      "é/deleted": "1",
      "é/revived": null,
      "é/kept": "old",
      "é/newer": null,
      other: "1",
    };
    const input = backupOf(
      format,
      [first, { "é/a": { base64: "/w==" }, "é/deleted": null, "é/revived": "2" }].flatMap(
        Object.entries,
      ),
    );
    save({ gz: gzipSync(input) });
    await fill({ "é/kept": "new", "é/newer": "new" });
    assert.match(
      (await run(`import ./gz --only é/ --dry-run ${OTHER}`)).stdout,
      /keep é\/kept\n.*2 keys would be written/s,
    );
    assert.equal(
      (await run(`import - --only é/ ${OTHER}`, { input })).stdout,
      "2 keys written, 1 different but kept\n",
    );
    const expected = {
      "é/a": { base64: "/w==" },
      "é/revived": "2",
      "é/kept": "new",
      "é/newer": "new",
    };
    assert.deepEqual(await stored(), expected);
    assert.equal(
      JSON.parse((await run(`import ./gz --only w6kv --base64 --overwrite --json ${OTHER}`)).stdout)
        .written,
      1,
    );
    await run(`import ./gz --only é/kept --prefix old/ ${OTHER}`);
    assert.deepEqual(await stored(), { ...expected, "é/kept": "old", "old/é/kept": "old" });
  });

test("leased keys, locks and the gateway's records stay in the backup, and flags are imported", async (t) => {
  const { run, save, stored } = await importStage(t);
  const entries = [
    ["a/leased", "1"],
    ["a/leased", "2", lease],
    ["a/freed", "1", lease],
    ["a/freed", "2"],
    ["a/semaphore", "epoxy-semaphore:2"],
    ["a/queue/.lock/tail", "1"],
  ];
  save({ native: backupOf(2, entries), consul: released("consul-9f3423a") });
  assert.equal(
    JSON.parse((await run(`import ./native --only a/ --json ${OTHER}`)).stdout).leased,
    3,
  );
  for (const only of [".consul/", ".consul/ --prefix copy/", "locked"])
    assert.match((await run(`import ./consul --only ${only}`)).stderr, /left out/);
  await run(`import ./consul --only flagged ${OTHER}`);
  assert.deepEqual(await stored(), {
    "a/freed": "2",
    flagged: { base64: btoa("\xffconsul1 42 0 \na") },
  });
});

test("a backup that is corrupt outside of the prefix is refused, as are wrong options", async (t) => {
  const { run, save, stored } = await importStage(t);
  const whole = backupOf(3, Object.entries({ "a/k": "1", z: "good" }));
  for (const [file, options, exitCode, message] of [
    [whole.replace("good", "evil"), "--only a/", 2, /checksum/],
    [whole.replace(/\{"end.*\n/, ""), "--only a/", 2, /truncated/],
    [gzipSync(whole).subarray(0, -4), "--only a/", 2, /truncated/],
    ['{"key":"a/k","value":"1"}', "--only a/", 2, /not a backup/],
    [whole, "--overwrite", 2, /--only PREFIX/],
    [whole, "--only=", 2, /--only is empty/],
    [whole, `--only a/ --prefix ${"p".repeat(1_022)}`, 2, /1025 bytes/],
    [whole, "--only z --only a/", 2, /given twice/],
    [whole, "--only a/ --prefix a/ --dry-run", 3, /it is doubled/],
    [whole, "--only b/", 3, /no keys with the prefix/],
    [released("stale-backup-39d1df9"), "--only early --dry-run", 3, /marked as stale/],
  ]) {
    save({ file });
    const { code, stderr } = await run(`import ./file ${options}`);
    assert.match(stderr, message);
    assert.equal(code, exitCode, stderr);
  }
  assert.deepEqual(await stored(), {});
});

for (const [name, convert] of Object.entries({
  CRLF: (text) => text.replaceAll("\n", "\r\n"),
  "a blank line at its end": (text) => `${text}\n`,
  "a byte-order mark": (text) => `\ufeff${text}`,
  "UTF-16": (text) => Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"),
}))
  test(`a backup that was saved with ${name} is read`, async (t) => {
    const { run, save, stored } = await importStage(t);
    save({ file: convert(backupOf(3, [["a/k", "é\r\n"]])) });
    const { code, stderr } = await run(`import ./file --only a/ ${OTHER}`);
    assert.equal(code, 0, stderr);
    assert.deepEqual(await stored(), { "a/k": "é\r\n" });
  });

test("--only names the backup's cluster and time, and refuses another cluster, a split name and a stale backup", async (t) => {
  const { run, save, fill, stored, servers } = await importStage(t);
  await fill({ "t/1/plan": "old", "t/10/plan": "old" });
  const own = (await servers[0].app.inject({ url: "/v1/backup" })).body;
  save({ own, other: released("consul-9f3423a"), stale: released("stale-backup-39d1df9") });
  const current = { "t/1/plan": "broken", "t/10/plan": "new" };
  await fill(current);
  for (const [words, warning] of [
    ["./own --only t/1", /also selects keys such as "t\/10\/plan"/],
    ["./other --only flagged", /of another cluster/],
    ["./stale --only early", /marked as stale/],
  ]) {
    const { code, stderr } = await run(`import ${words} --overwrite --dry-run`);
    assert.match(stderr, warning);
    assert.deepEqual(
      [code, (await run(`import ${words} --overwrite`)).code, await stored()],
      [3, 3, current],
    );
  }
  const { cluster, clusterId, takenAt } = JSON.parse(own.split("\n")[0]);
  const { stderr } = await run("import ./own --only t/1/ --overwrite");
  assert.equal(
    stderr,
    `The backup is of the cluster "${cluster}" (${clusterId}), and was taken at ${takenAt}.\n`,
  );
  assert.deepEqual(await stored(), { ...current, "t/1/plan": "old" });
});

test("--only refuses a key that continues the name of its folder", async (t) => {
  const { run, stored } = await importStage(t);
  const input = backupOf(3, Object.entries({ "acct/1/x": "1", "acct/10": "1" }));
  const { code, stderr } = await run(`import - --only acct/1 ${OTHER}`, { input });
  assert.match(stderr, /--only ends within a name.*"acct\/10"/);
  assert.deepEqual([code, await stored()], [3, {}]);
});
