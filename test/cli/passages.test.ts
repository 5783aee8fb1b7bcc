/**
 * Backups that go through links, pipes and devices: the bytes arrive, and what they went through is
 * there as before.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  lstatSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { readFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { gzipSync } from "node:zlib";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { backupLines, FORMAT } from "../../server/backup/write.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { startRedis } from "../support/redis.ts";
import { runCli, type Stub, spawnCli, startStub } from "./api-stub.ts";

const folder = mkdtempSync(join(tmpdir(), "epoxy-passages-"));
const at = (name: string) => join(folder, name);
let whole = "";
let stub: Stub;

before(async () => {
  const store = openMemoryStore({
    disk: createMemoryDisk({}),
    processId: "p",
    latency: () => Promise.resolve(),
    outcome: () => "ok",
  });
  await store.transact((tx) =>
    tx.put({
      kind: "value",
      id: "gr\xfc\xdfe" as Key,
      record: { value: Buffer.from([0, 255]), version: 1 },
    }),
  );
  const head = {
    epoxyBackup: FORMAT,
    cluster: "test",
    clusterId: "c",
    replica: 1,
    epoch: 1,
    takenAt: "2026-01-01T00:00:00Z",
  };
  for await (const lines of backupLines(store, head, defaultLimits)) whole += lines;
  stub = await startStub(() => ({ status: 200, body: whole }));
});
after(async () => {
  await stub.close();
  rmSync(folder, { recursive: true, force: true });
});

const backup = (file: string, ...more: string[]) =>
  runCli(["backup", file, "--api", stub.url, ...more]);

test("backup - writes the data to standard output and the summary to standard error", async () => {
  const [plain, json] = await Promise.all([backup("-"), backup("-", "--json")]);
  assert.deepEqual([plain.code, plain.stdout], [0, whole], plain.stderr);
  assert.match(
    plain.stderr,
    /^standard output: 1 key, deleted ones included, of cluster test .* could not be read back/,
  );
  assert.deepEqual([json.stdout, JSON.parse(json.stderr).keys], [whole, 1]);
});

test("backup writes through a symlink to standard output without replacing it", {
  skip: process.platform === "linux" ? false : "needs Linux for /proc",
}, async () => {
  // Like /dev/stdout. The test never uses that itself, because a bug here would replace it.
  symlinkSync("/proc/self/fd/1", at("out"));
  assert.equal((await spawnCli(["backup", at("out"), "--api", stub.url])).stdout, whole);
  assert.ok(lstatSync(at("out")).isSymbolicLink());
});

test("backup follows a symlink, keeps an existing file's mode, and creates a new file with mode 0600", async () => {
  writeFileSync(at("monday"), "older");
  chmodSync(at("monday"), 0o640);
  symlinkSync("monday", at("latest"));
  symlinkSync("tuesday", at("next"));
  const [{ stdout, stderr }] = await Promise.all([backup(at("latest")), backup(at("next"))]);
  assert.match(stdout, /latest: 1 key/, stderr);
  assert.ok(lstatSync(at("latest")).isSymbolicLink() && lstatSync(at("next")).isSymbolicLink());
  assert.deepEqual(
    [readFileSync(at("monday"), "utf8"), readFileSync(at("tuesday"), "utf8")],
    [whole, whole],
  );
  const modes = ["monday", "tuesday"].map((name) => statSync(at(name)).mode & 0o777);
  assert.deepEqual(modes, [0o640, 0o600]);
});

test("backup writes to a named pipe without replacing it", async () => {
  execFileSync("mkfifo", [at("pipe")]);
  const [{ code, stdout }, arrived] = await Promise.all([
    backup(at("pipe")),
    readFile(at("pipe"), "utf8"),
  ]);
  assert.deepEqual([code, stdout, arrived], [0, "", whole]);
  assert.ok(lstatSync(at("pipe")).isFIFO());
});

test("backup discards an invalid response, and tries the next datacenter", async (t) => {
  const login = await startStub(() => ({ status: 200, body: "<!doctype html>\n" }));
  t.after(() => login.close());
  const found = await runCli(["backup", "-", "--api", login.url, "--api", stub.url]);
  assert.deepEqual([found.code, found.stdout], [0, whole]);
  const { code, stdout, stderr } = await runCli(["backup", "-", "--api", login.url]);
  assert.deepEqual([code, stdout], [1, ""]);
  assert.ok(stderr.includes(`what ${login.url} sent is not a backup`), stderr);
});

test("backup to a pipe fails on a truncated stream, without failover", async (t) => {
  const cut = await startStub(() => ({
    status: 200,
    body: whole.slice(0, whole.indexOf('{"end"')),
  }));
  t.after(() => cut.close());
  const { code, stdout, stderr } = await runCli([
    "backup",
    "-",
    "--api",
    cut.url,
    "--api",
    stub.url,
  ]);
  assert.equal(code, 1);
  assert.ok(whole.startsWith(stdout));
  assert.match(stderr, /not a complete backup: delete it/);
});

test("backup explains that its target is a directory or a full device", async () => {
  const [isFolder, isFull] = await Promise.all([
    backup(folder),
    process.platform === "linux" ? backup("/dev/full") : null,
  ]);
  assert.match(isFolder.stderr, /is a folder/);
  if (isFull !== null)
    assert.match(isFull.stderr, /^epoxy: \/dev\/full cannot be written: no space left on device$/m);
});

test("restore reads a gzipped backup from standard input", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const input = gzipSync(whole);
  const cut = await runCli(["restore", "-", "--redis", redis.url], {
    input: gzipSync(whole.slice(0, -9)),
  });
  assert.match(cut.stderr, /^epoxy: standard input is corrupt, so nothing of it is used/);
  const { code, stdout, stderr } = await runCli(["restore", "-", "--redis", redis.url], { input });
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^1 key, .*the digest fits/);
});
