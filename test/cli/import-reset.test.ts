/** An export comes back as it was: under its own prefix or another one, and with its TTLs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { TTL_MS } from "../../lib/input/entry-formats.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { DAY_MS, importStage } from "./import-stage.ts";

const RESET = "--strip-prefix app/ --prefix app/ --overwrite --prune";
const linesOf = (text: string) =>
  text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));

test("--strip-prefix resets a prefix to its own export, with binary keys and a subfolder of its name", async (t) => {
  const { run, save, fill, stored, client } = await importStage(t);
  await fill({ "app/": "root", "app/app/a": "1", apple: "outside" });
  await client.put(Buffer.from("app/\xff", "latin1"), "binary");
  const before = await stored();
  save({ file: (await run("export app/")).stdout });
  await client.deletePrefix("app/");
  await fill({ "app/a": "new", "app/app/a": "changed" });
  const { code, stdout, stderr } = await run(`import ./file ${RESET}`);
  assert.deepEqual([code, stdout], [0, "3 keys written, 1 deleted\n"], stderr);
  assert.deepEqual(await stored(), before);
});

test("--strip-prefix renames the keys of every format, keeps existing ones, and refuses a key without the prefix", async (t) => {
  const { run, save, fill, stored } = await importStage(t);
  await fill({ own: "old" });
  save({
    epoxy: '{"key":"s/own","value":"new"}\n{"key":".consul/fence","value":""}\n',
    consul: JSON.stringify([{ key: "s/consul", flags: 0, value: btoa("c") }]),
    etcd: JSON.stringify({ header: {}, kvs: [{ key: btoa("s/etcd"), value: btoa("e") }] }),
    mixed: '{"key":"s/a","value":"1"}\n{"key":"t/a","value":"2"}\n',
    bare: '{"key":"s/","value":"1"}\n',
  });
  for (const name of ["epoxy", "consul", "etcd"])
    assert.equal((await run(`import ./${name} --strip-prefix s/ --if-absent`)).code, 0, name);
  for (const [words, message] of [
    ["./mixed --strip-prefix s/", /line 2: its key does not begin with/],
    ["./bare --strip-prefix s/", /key must be 1 to/],
    ["./epoxy --strip-prefix=", /is empty/],
    ["./ --strip-prefix s/", /is a folder/],
  ]) {
    const { code, stderr } = await run(`import ${words}`);
    assert.match(stderr, message);
    assert.equal(code, 2);
  }
  assert.deepEqual(await stored(), { own: "old", consul: "c", etcd: "e" });
});

test("an export records the time that is left, and an import writes keys with that TTL", async (t) => {
  const { run, save, client, stored } = await importStage(t);
  // Virtual time runs on while a command reads its file, so the TTLs are long.
  await client.put("app/ttl", "1", { ttlMs: DAY_MS });
  await client.put("app/held", "2", { lease: await client.lease({ ttlMs: DAY_MS }) });
  await client.put("app/plain", "3");
  await virtualClock.sleep(20_000);
  const { stdout, stderr } = await run("export app/");
  assert.match(stderr, /^3 keys at .*\n1 key has a lease that has a holder/);
  const [, held, , { ttlMs }] = linesOf(stdout);
  assert.ok(held.ttlMs === undefined && ttlMs > DAY_MS / 2 && ttlMs < DAY_MS - 15_000, stdout);
  save({ file: stdout });
  const modes = { "a/": "", "b/": "--overwrite", "c/": "--overwrite --prune" };
  for (const [prefix, flags] of Object.entries(modes)) {
    await run(`import ./file --strip-prefix app/ --prefix ${prefix} ${flags}`.trim());
    assert.deepEqual(await stored(prefix), { [`${prefix}plain`]: "3", [`${prefix}ttl`]: "1" });
    const { bytes } = await client.raw(`/v1/leases/${(await client.get(`${prefix}ttl`)).lease}`);
    const lease = JSON.parse(Buffer.from(bytes));
    assert.deepEqual(lease.keys, [`${prefix}ttl`]);
    assert.ok(lease.ttlMs > DAY_MS / 2 && lease.ttlMs <= ttlMs, String(lease.ttlMs));
  }
});

test("an import of the difference compares whether a key has a TTL, and overwrites no write that it has not seen", async (t) => {
  const { run, save, fill, client, stored } = await importStage(t);
  await fill({ "app/gains": "1", "app/extra": "1" });
  await client.put("app/same", "1", { ttlMs: DAY_MS });
  const entries = ["gains", "same"].map((name) => ({
    key: `app/${name}`,
    value: "1",
    ttlMs: DAY_MS,
  }));
  save({ file: JSON.stringify(entries) });
  assert.match((await run(`import ./file ${RESET} --dry-run`)).stdout, /gains\n\\ TTL: 86400 s\n/);
  const raced = await run(`import ./file ${RESET}`, {
    aroundPut: (send) => client.put("app/gains", "theirs").then(send),
  });
  assert.match(raced.stderr, /"app.gains" changed after it was read, so nothing was written/);
  assert.deepEqual(await stored(), { "app/extra": "1", "app/gains": "theirs", "app/same": "1" });
  const { written, deleted, kept, atomic } = JSON.parse(
    (await run(`import ./file ${RESET} --json`)).stdout,
  );
  assert.deepEqual([written, deleted, kept, atomic], [1, 1, 1, false]);
  assert.notEqual((await client.get("app/gains")).lease, undefined);
  assert.match((await run(`import ./file ${RESET}`)).stdout, /^0 keys written/);
});

test("the last entry of a key decides its TTL, and an invalid TTL refuses the file", async (t) => {
  assert.deepEqual(TTL_MS, { min: defaultLimits.leaseTtlMsMin, max: fixedLimits.leaseTtlMsMax });
  const { run, save, client, stored } = await importStage(t);
  const fileOf = (...entries: [string, unknown?][]) =>
    entries.map(([key, ttlMs]) => `${JSON.stringify({ key, value: "v", ttlMs })}\n`).join("");
  for (const ttlMs of [1_999, TTL_MS.max + 1, 2_000.5, "60000", null]) {
    save({ file: fileOf(["a"], ["b", ttlMs]) });
    assert.match((await run("import ./file")).stderr, /line 2: ttlMs must be a whole number/);
  }
  assert.deepEqual(await stored(), {});
  save({ file: fileOf(["a", DAY_MS], ["b"], ["a"], ["b", DAY_MS]) });
  for (const [at, flags] of ["--if-absent", "--overwrite", "--split"].entries()) {
    await run(`import ./file --prefix ${at}/ ${flags}`);
    const hasTtl = async (key: string) => (await client.get(`${at}/${key}`)).lease !== undefined;
    assert.deepEqual([await hasTtl("a"), await hasTtl("b")], [false, true], flags);
  }
});
