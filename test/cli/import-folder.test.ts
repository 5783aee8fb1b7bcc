/** `epoxy import` of a folder, `--dry-run` and `--prune`. test/windows has the races. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { diffOf } from "../../cli/import/diff.ts";
import { createKeySet } from "../../cli/import/key-set.ts";
import { OutcomeUnknown } from "../../epoxy-client/src/core/errors.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { CONSUL_LOCK_FLAGS } from "../../lib/input/entry-formats.ts";
import { Secret } from "../../server/access/secret.ts";
import { recordAudit } from "../support/audit.ts";
import { fc } from "../support/fast-check.ts";
import { DAY_MS, importStage } from "./import-stage.ts";

const PRUNE = "--prefix app/ --overwrite --prune";
const SESSION = "7a5c79f5-529f-d458-1160-4e8a7bf11f8b";
const linesOf = (entries: readonly object[]) =>
  entries.map((entry) => `${JSON.stringify(entry)}\n`).join("");
const numbered = (count: number) =>
  linesOf(Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value: "new" })));

test("a folder is imported byte for byte, and then only what differs, in one transaction", async (t) => {
  const { run, save, stored, client, txns } = await importStage(t);
  save({
    "c/db/é": "\ufeffa\r\n",
    "c/empty": "",
    "c/bytes": Buffer.of(0xff, 0),
    "c/ttl": "1",
    "c/.env": "x",
    "c/.git/HEAD": "x",
  });
  assert.deepEqual(await run("import ./c/ --prefix app/"), {
    code: 0,
    stdout: "4 keys written\n",
    stderr: "",
  });
  assert.deepEqual(await stored(), {
    "app/db/é": "\ufeffa\r\n",
    "app/empty": "",
    "app/bytes": { base64: "/wA=" },
    "app/ttl": "1",
  });
  assert.equal(
    (await run("import ./c --prefix app/ --overwrite")).stdout,
    "0 keys written, 4 were there already\n",
  );
  await client.put("app/ttl", "1", { ttlMs: DAY_MS });
  save({ "c/empty": "full" });
  assert.equal((await run("import ./c --prefix app/")).code, 3);
  assert.equal(txns.length, 1);
  const { written, kept, atomic, madePermanent } = JSON.parse(
    (await run("import ./c --prefix app/ --overwrite --json")).stdout,
  );
  assert.deepEqual(
    [written, kept, atomic, madePermanent.keys, txns.length],
    [2, 2, true, ["app/ttl"], 2],
  );
  assert.deepEqual(
    [(await client.get("app/ttl")).lease, (await client.get("app/bytes")).version],
    [undefined, 1],
  );
  assert.match(
    (await run("import ./c --prefix app --dry-run")).stderr,
    /does not end with a slash/,
  );
});

test("a file's name need not be UTF-8", {
  skip: process.platform !== "linux" && "needs Linux, which allows such a name",
}, async (t) => {
  const { run, root, stored } = await importStage(t);
  for (const byte of [0xfe, 0xff])
    writeFileSync(Buffer.concat([Buffer.from(`${root}/`), Buffer.of(byte)]), String(byte));
  await run(`import ./ ${PRUNE}`);
  assert.deepEqual(await stored(), { [btoa("app/\xfe")]: "254", [btoa("app/\xff")]: "255" });
});

test("links are followed only within the folder, and --prune spares the keys of all that is skipped", async (t) => {
  const { run, root, save, fill, stored } = await importStage(t);
  save({
    "c/..data/a": "1",
    "c/d/b": "2",
    "c/.env": "x",
    "c/.hidden/k": "x",
    "c/emptied/.gitkeep": "",
    "c/module/.git": "",
    "c2/k": "x",
  });
  const links = {
    a: "..data/a",
    alias: "d",
    "d/up": "..",
    out: "../c2/k",
    outs: "../c2",
    env: ".env",
  };
  for (const [name, target] of Object.entries(links)) symlinkSync(target, `${root}/c/${name}`);
  mkdirSync(`${root}/c/mount`);
  execFileSync("mkfifo", [`${root}/c/pipe`]);
  const names = [
    ".env",
    ".hidden/k",
    "d/up/a",
    "out",
    "outs/k",
    "env",
    "mount/k",
    "module/k",
    "pipe",
  ];
  const spared = Object.fromEntries([
    ...names.map((name) => [`app/${name}`, "old"]),
    ["apple", "old"],
    ["app", "old"],
  ]);
  await fill({ ...spared, "app/outside": "old", "app/emptied/k": "old" });
  const { code, stdout, stderr } = await run(`import ./c ${PRUNE} --allow skipped --max-deletes 2`);
  assert.deepEqual([code, stdout], [0, "3 keys written, 2 deleted\n"]);
  assert.deepEqual(await stored(), { ...spared, "app/a": "1", "app/d/b": "2", "app/alias/b": "2" });
  assert.match(stderr, /c\/out is skipped: it is a link out of the folder.*9 keys are not pruned/s);
});

test("locks, keys with a holder's lease and the gateway's records are neither pruned nor overwritten", async (t) => {
  const { run, save, fill, stored, client } = await importStage(t);
  await client.put("app/held", "owner", { lease: await client.lease({ ttlMs: DAY_MS }) });
  await client.put("app/ttl", "1", { ttlMs: DAY_MS });
  await fill({
    "app/sem": "epoxy-semaphore:2",
    "app/q/.lock/tail": "1",
    "app/consul": { base64: btoa(`\xffconsul1 0 1 ${SESSION}\nv`) },
  });
  await fill({
    "app/replaced": "v",
    ".consul/locks/app/replaced": "{}",
    [`.consul/sessions/${SESSION}`]: "{}",
  });
  const expected = { ...(await stored()), "app/a": "1", ".consul/a": "1" };
  save({ "c/a": "1" });
  for (const prefix of ["app/", ".consul/"])
    assert.equal((await run(`import ./c --prefix ${prefix} --overwrite --prune`)).code, 0);
  assert.deepEqual(await stored(), expected);
  save({ "d/held": "x", "d/sem": "x", "d/consul": "x", "d/replaced": "x", "d/b": "2" });
  assert.equal((await run(`import ./d ${PRUNE}`)).code, 3);
  assert.deepEqual(await stored(), expected);
  const { code, stdout } = await run("import ./d --prefix app/ --overwrite --json");
  assert.deepEqual(
    [code, JSON.parse(stdout).skipped.count, await stored()],
    [3, 4, { ...expected, "app/b": "2" }],
  );
});

test("--prune spares the keys whose entries an export has, but an import leaves out", async (t) => {
  const { run, fill, stored } = await importStage(t);
  await fill({ "app/lock": "old", "app/session": "old", "app/gone": "old" });
  const entries = [
    { Key: "a" },
    { Key: "lock", Flags: Number(CONSUL_LOCK_FLAGS[0]) },
    { Key: "session", Session: SESSION },
  ];
  await run(`import - ${PRUNE} --max-deletes 1`, {
    input: JSON.stringify(entries.map((entry) => ({ Flags: 0, Value: "MQ==", ...entry }))),
  });
  assert.deepEqual(await stored(), { "app/a": "1", "app/lock": "old", "app/session": "old" });
});

test("wrong options, and a source that is empty, incomplete or partly unreadable, change nothing", async (t) => {
  const { run, root, save, fill, stored } = await importStage(t);
  await fill({ "app/old": "1" });
  save({
    "c/a": "1",
    "hidden/.a": "1",
    "dangling/a": "1",
    "loop/a": "1",
    "large/a": "1",
    "large/z": Buffer.alloc(2 ** 20 + 1),
  });
  save({ empty: "", cut: numbered(2).slice(0, -5), gz: gzipSync(numbered(2)).subarray(0, -4) });
  save({
    leased: linesOf([{ key: "a", value: "1", lease: "0".repeat(32) }]),
    export: linesOf([{ key: "app/old", value: "1" }]),
  });
  save({
    etcd: linesOf([{ header: {}, kvs: [{ key: "YQ==", value: "YQ==" }], more: true, count: 2 }]),
  });
  save({ all: linesOf(["app/old", "other"].map((key) => ({ key, value: "1" }))) });
  symlinkSync("missing", `${root}/dangling/z`);
  symlinkSync("z", `${root}/loop/z`);
  for (const [words, exitCode, message] of [
    ["./c --prefix app/ --prune", 2, /needs --overwrite/],
    ["./c --overwrite --prune", 2, /ends with \//],
    ["./c --prefix app --overwrite --prune", 2, /ends with \//],
    ["./c --only app/", 2, /is a folder/],
    [`./c --prefix ${"p".repeat(1_024)}`, 2, /1025 bytes/],
    [`./empty ${PRUNE} --only app/`, 2, /cannot be used with/],
    [`./etcd ${PRUNE} --allow-incomplete`, 2, /cannot be used with/],
    ...["empty", "hidden", "leased"].map((name) => [`./${name} ${PRUNE}`, 2, /no key to write/]),
    ...["etcd", "gz"].map((name) => [`./${name} ${PRUNE}`, 2, /truncated/]),
    ...["dangling", "loop", "missing", "missing/"].map((name) => [
      `./${name} ${PRUNE}`,
      1,
      /cannot be read/,
    ]),
    [`./cut ${PRUNE}`, 2, /line 2/],
    [`./large ${PRUNE}`, 2, /z has 1048577 bytes/],
    ...["export", "all"].map((name) => [`./${name} ${PRUNE}`, 2, /would double it/]),
    [`- ${PRUNE}`, 2, /whether a pipe has delivered all/],
  ]) {
    const { code, stdout } = await run(`import ${words} --json`, { input: numbered(1) });
    assert.equal(code, exitCode, words);
    assert.match(JSON.parse(stdout).error.message, message);
  }
  assert.deepEqual(await stored(), { "app/old": "1" });
});

test("--prune refuses a file without a trailer and a final newline, which can still be imported without it", async (t) => {
  const { run, save, fill, stored } = await importStage(t);
  await fill({ "app/k1": "old" });
  const cut = numbered(1).trimEnd();
  save({ cut, gz: gzipSync(cut) });
  for (const name of ["cut", "gz"])
    assert.match(
      (await run(`import ./${name} ${PRUNE} --allow unverifiable`)).stderr,
      /last line has no newline/,
    );
  assert.deepEqual(await stored(), { "app/k1": "old" });
  assert.equal((await run("import ./cut --prefix app/")).stdout, "1 key written\n");
});

test("512 changes are one transaction, and of more the deletes wait for every write", async (t) => {
  const { run, save, fill, stored, client, txns } = await importStage(t);
  save({ fits: numbered(511), more: numbered(512) });
  await fill({ "app/a": "old", "one/a": "old" });
  const allowed = "--allow unverifiable --max-deletes 1";
  assert.equal(
    (await run(`import ./fits --prefix one/ --overwrite --prune ${allowed}`)).stdout,
    "511 keys written, 1 deleted\n",
  );
  assert.equal(txns.length, 1);
  const conflict = await run(`import ./more ${PRUNE} ${allowed}`, {
    aroundTxn: (send) => client.put("app/k7", "rival").then(send),
  });
  assert.match(
    conflict.stderr,
    /need 2 transactions.*"app\/k7" changed after it was read, so nothing was written/s,
  );
  assert.deepEqual(
    [conflict.code, await stored("app/")],
    [3, { "app/a": "old", "app/k7": "rival" }],
  );
  let delayed: () => Promise<unknown>;
  const timeOut = () => {
    const txn = txns.at(-1);
    delayed = () => client.txn(txn);
    throw new OutcomeUnknown({
      code: "outcomeUnknown",
      message: "timeout",
      status: 504,
      endpoint: "",
      details: {},
    });
  };
  assert.deepEqual(
    [
      (await run(`import ./more ${PRUNE} ${allowed}`, { aroundTxn: timeOut })).code,
      await stored("app/a"),
    ],
    [5, { "app/a": "old" }],
  );
  assert.equal(
    (await run(`import ./more ${PRUNE} ${allowed}`)).stdout,
    "512 keys written, 1 deleted\n",
  );
  await client.put("app/k7", "later");
  await delayed();
  assert.deepEqual(
    [(await client.get("app/k7")).value, await client.get("app/a")],
    ["later", null],
  );
});

test("values that exceed one request are split, and a failure says how far the import got", async (t) => {
  const { run, save, client, txns } = await importStage(t);
  save({
    "c/a": Buffer.alloc(2 ** 20, 1),
    "c/b": Buffer.alloc(2 ** 20, 0xff),
    "c/c": Buffer.alloc(2 ** 20, '"'),
  });
  const { code, stderr } = await run("import ./c", {
    aroundTxn: (send) => send().finally(() => client.put("c", "rival")),
  });
  assert.deepEqual([code, txns.length], [3, 2]);
  assert.match(stderr, /2 of 3 changes are confirmed.*the import stopped/s);
});

test("two concurrent imports that change different keys do not merge", async (t) => {
  const { run, save, fill, stored } = await importStage(t);
  await fill({ "app/x": "0", "app/y": "0" });
  save({ "a/x": "1", "a/y": "0", "b/x": "0", "b/y": "1" });
  const { code } = await run(`import ./a ${PRUNE}`, {
    aroundTxn: (send) => run(`import ./b ${PRUNE}`).then(send),
  });
  assert.deepEqual([code, await stored()], [3, { "app/x": "0", "app/y": "1" }]);
});

test("a partitioned datacenter does not report that nothing differs", async (t) => {
  const { run, save, fill, cluster } = await importStage(t);
  save({ "c/a": "1" });
  await run(`import ./c ${PRUNE}`);
  cluster.isolate(1);
  await fill({ "app/a": "2" });
  for (const words of [
    `import ./c ${PRUNE}`,
    "import ./c --prefix app/",
    "del app/ --prefix --dry-run",
  ])
    assert.equal((await run(words)).code, 4, words);
});

test("--dry-run prints an escaped diff, and needs only the read scope for the prefix", async (t) => {
  const tokens = ["read", "write"].map((scope) => ({
    scope,
    token: new Secret(scope.repeat(5)),
    prefix: "app/",
  }));
  const { run, save, fill, txns } = await importStage(t, { tokens }, "write".repeat(5));
  const as = (scope: string, words: string) =>
    run(words, { env: { EPOXY_TOKEN: scope.repeat(5) } });
  await fill({ "app/a": "1\n2\n3\n", "app/same": "1", "app/z\n\u202e": "1" });
  save({
    "c/a": "0\n2\n3\r\n",
    "c/b\x1b": "\x1b[2J",
    "c/c": Buffer.of(0xff),
    "c/same": "1",
    file: numbered(1),
  });
  assert.deepEqual((await as("read", `import ./c ${PRUNE} --dry-run`)).stdout.split("\n"), [
    ...["update app/a", "@@ -1,1 +1,1 @@", "-1", "+0", "@@ -3,1 +3,1 @@", "-3", "+3\\x0d"],
    ...["create app/b\\x1b", "@@ -0,0 +1,1 @@", "+\\x1b[2J", "\\ No newline at end of value"],
    ...["create app/c", "\\ Binary value: 0 bytes before, 1 after", "delete app/z\\x0a\\u{202e}"],
    ...["3 keys would be written, 1 deleted, 1 was there already", ""],
  ]);
  const { changes } = JSON.parse((await as("read", `import ./c ${PRUNE} --dry-run --json`)).stdout);
  assert.deepEqual(changes[0], {
    key: "app/a",
    action: "update",
    value: "0\n2\n3\r\n",
    version: 1,
    previous: "1\n2\n3\n",
  });
  assert.match(
    (await as("read", "import ./file --prefix app/ --dry-run")).stdout,
    /^create app\/k0\n.*1 key would be written\n$/s,
  );
  assert.equal(
    (await as("read", "del app/z --prefix --dry-run")).stdout,
    "delete app/z\\x0a\\u{202e}\n1 key would be deleted\n",
  );
  assert.equal(
    JSON.parse((await as("read", "del app/ --prefix --dry-run --json")).stdout).changes.length,
    3,
  );
  assert.deepEqual([(await as("write", "del app/a --dry-run")).code, txns], [2, []]);
  assert.equal((await as("read", `import ./c ${PRUNE}`)).code, 1);
  assert.equal((await as("write", "import ./c --prefix other/ --dry-run")).code, 1);
  const { stdout, stderr } = await as("write", `import ./c ${PRUNE}`);
  assert.deepEqual(
    [stdout, stderr],
    [
      "3 keys written, 1 deleted, 1 was there already\n",
      "1 key was deleted:\n  app/z\\x0a\\u{202e}\n",
    ],
  );
});

test("an import can be rolled back although the writes of the old values have left the change stream", async (t) => {
  const { run, save, fill, stored, cluster, servers, urlOf } = await importStage(t);
  const good = { "app/1": "good", "app/2": "good" };
  await fill(good);
  save({ "c/1": "bad", "c/2": "bad" });
  for (const id of [1, 2]) {
    await cluster.read(id, "app/1");
    const { disk } = cluster.datacenter(id);
    disk.trimmed += disk.changes.splice(0).length;
  }
  servers[2].isListening = false;
  const { code, stderr } = await run(`import ./c ${PRUNE}`, {
    env: { EPOXY_API: [1, 2, 3].map((id) => urlOf(id)).join() },
  });
  assert.deepEqual([code, await stored()], [0, { "app/1": "bad", "app/2": "bad" }]);
  for (const id of [1, 2])
    await run(`rollback app/${id} --to 1`, { env: { EPOXY_API: urlOf(id) } });
  assert.deepEqual(await stored(), good);
  assert.deepEqual(stderr.match(/\S+(?= may not keep the overwritten values)/g), [urlOf(3)]);
});

test("the diff of a value with Consul's flags shows its lines, and the loss of the flags", () => {
  const flagged = {
    base64: Buffer.from(
      encodeConsulValue({ value: Buffer.from("a\n"), flags: 42n, lockIndex: 0, session: null }),
    ).toString("base64"),
  };
  assert.deepEqual(diffOf(flagged, "b\n"), [
    "\\ Consul flags: 42 before, 0 after",
    "@@ -1,1 +1,1 @@",
    "-a",
    "+b",
  ]);
});

test("commands within the prefix of a named token cause no denial", async (t) => {
  const { auditLog, take } = recordAudit();
  const { run, save } = await importStage(t, {
    auditLog,
    tokens: [{ scope: "write", token: new Secret("secret-app"), prefix: "app/" }],
  });
  save({ "c/a": "1" });
  for (const words of [
    `import ./c ${PRUNE}`,
    "mv app/a app/b",
    "rollback app/a --to 1",
    "export app/",
  ])
    assert.equal(
      (await run(words, { env: { EPOXY_TOKEN: "secret-app name=deploy" } })).code,
      0,
      words,
    );
  assert.deepEqual(new Set(take().map(({ outcome }) => outcome)), new Set(["ok"]));
});

test("applying a diff to the previous value gives the new one", () => {
  const check = (before: string[], after: string[]) => {
    const patched = [...before];
    let at = 0;
    for (const line of diffOf(before.join(""), after.join(""))) {
      const [, start, count] = /^@@ .* \+(\d+),(\d+)/.exec(line) ?? [];
      if (start !== undefined) at = Number(start) - Number(count !== "0");
      else if (line.startsWith("+")) patched.splice(at++, 0, `${line.slice(1)}\n`);
      else assert.deepEqual(patched.splice(at, 1), [`${line.slice(1)}\n`]);
    }
    assert.deepEqual(patched, after);
  };
  const lines = fc.array(fc.constantFrom("a\n", "b\n", "\n"));
  fc.assert(fc.property(lines, lines, check));
  check(Array(2_001).fill("a\n"), Array(2_001).fill("b\n"));
});

test("a source is limited to 512 MiB, and only the last entry of a key counts", () => {
  const keys = createKeySet();
  const value = "x".repeat(2 ** 20);
  for (let i = 0; i < 1_000; i++) keys.set(`k${i % 511}`, value);
  assert.throws(() => keys.set("last", value), /more than 512 MiB/);
});
