/** `epoxy import --if-absent` against real servers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { importStage } from "./import-stage.ts";
import { virtualCli } from "./virtual-cli.ts";

async function served(t) {
  const cli = await virtualCli(t);
  const run = (entries: readonly object[], ...options: string[]) =>
    cli.run(
      ["import", "-", ...options].join(" "),
      entries.map((entry) => JSON.stringify(entry)).join("\n"),
    );
  return { ...cli, run };
}

test("missing keys are written although the existing values exceed the results of one request", async (t) => {
  const { client, run } = await served(t);
  const entries = (count: number, value: string) =>
    Array.from({ length: count }, (_, i) => ({ key: `tenant/${i}`, value }));
  const large = "x ".repeat(50_000);
  assert.equal((await run(entries(40, large))).code, 0);
  const { code, stdout, stderr } = await run(entries(52, "{}"), "--if-absent");
  assert.deepEqual([code, stdout], [0, "12 keys written, 40 were there already\n"]);
  assert.match(
    stderr,
    /^40 keys exist with another value.*\n( {2}tenant\/\d\n){10} {2}and 30 more\n$/,
  );
  assert.deepEqual(
    [(await client.get("tenant/0"))?.value === large, (await client.get("tenant/51"))?.value],
    [true, "{}"],
  );
});

test("the last value of a repeated key counts, with and without --if-absent", async (t) => {
  const { client, run } = await served(t);
  for (const [key, options] of [
    ["mode/é", ["--if-absent"]],
    ["mode/b", []],
  ] as const) {
    const inBase64 = { base64: Buffer.from(key).toString("base64") };
    const entries = [
      { key, value: "first" },
      { key: inBase64, value: "last" },
      { key, value: "left out", lease: "0".repeat(32) },
    ];
    const { stdout, stderr } = await run(entries, ...options);
    assert.equal((await client.get(key))?.value, "last");
    assert.doesNotMatch(stdout, /already/);
    assert.match(stderr, /The file repeats a key once\. The last value counts\./);
  }
});

test("a repeated import that keeps keys adds nothing to the log, while a plain one writes every key", async (t) => {
  const { client, run } = await served(t);
  const entries = Array.from({ length: 600 }, (_, i) => ({
    key: `k/${i}`,
    value: i % 2 ? `"é"\n${i}` : { base64: "dGV4dA==" },
  }));
  const nextSlot = async () => Number((await client.put("probe", "")).instance.split(".")[1]);
  assert.equal((await run(entries, "--if-absent")).stdout, "600 keys written\n");
  const before = await nextSlot();
  const again = await run(entries, "--if-absent");
  assert.deepEqual(again, {
    code: 0,
    stdout: "0 keys written, 600 were there already\n",
    stderr: "",
  });
  assert.equal(await nextSlot(), before + 1);
  assert.equal((await run(entries)).stdout, "600 keys written\n");
  assert.equal((await client.get("k/599")).version, 2);
});

test("a key that was just deleted in another datacenter is imported", async (t) => {
  const { cluster, client, rival, run } = await served(t);
  await client.put("k", "v");
  cluster.intercept(({ to }) => (to === 1 ? 2_000 : "deliver"));
  await rival.delete("k");
  assert.notEqual(await client.get("k", { read: "local" }), null);
  assert.equal((await run([{ key: "k", value: "v" }], "--if-absent")).stdout, "1 key written\n");
});

test("a key that is created between the read and the write is kept, and reported", async (t) => {
  const { rival, run, afterNextRead } = await served(t);
  afterNextRead(() => rival.put("k", "theirs"));
  const { stdout } = await run([{ key: "k", value: "ours" }], "--if-absent", "--json");
  assert.deepEqual(JSON.parse(stdout), {
    written: 0,
    kept: 1,
    different: { count: 1, keys: ["k"] },
    skipped: { count: 0, keys: [] },
    leased: 0,
  });
  assert.equal((await rival.get("k")).value, "theirs");
});

test("kept keys with another value are named, and fail the import unless --if-absent is given", async (t) => {
  const { client, run } = await served(t);
  const file = (host: string) =>
    Object.entries({ host, port: "5432" }).map(([key, value]) => ({ key, value }));
  await run(file("old"), "--prefix", "shop/");
  const warned = await run(file("new"), "--prefix", "shop/");
  assert.deepEqual([warned.code, warned.stdout], [3, "0 keys written, 2 were there already\n"]);
  assert.match(warned.stderr, /^1 key exists with another value.*--overwrite:\n {2}shop\/host\n$/);
  const accepted = ["--prefix", "shop/", "--if-absent"];
  assert.deepEqual(await run(file("new"), ...accepted), { ...warned, code: 0 });
  assert.deepEqual(await run(file("new"), ...accepted, "--strict"), warned);
  assert.equal((await client.get("shop/host")).value, "old");
  assert.equal((await run(file("old"), "--prefix", "shop/")).code, 0);
});

test("a Consul lock on a key is no difference from its export", async (t) => {
  const { client, run } = await served(t);
  const stored = (session) =>
    toWire(encodeConsulValue({ value: Buffer.from("v"), flags: 7n, lockIndex: 1, session }));
  await client.put("leader", stored("00112233-4455-6677-8899-aabbccddeeff"));
  const { code, stderr } = await run(
    [{ key: "leader", value: stored(null) }],
    "--if-absent",
    "--strict",
  );
  assert.deepEqual([code, stderr], [0, ""]);
});

test("a prefix that runs into a name is used as it is, with a warning", async (t) => {
  const { client, run } = await served(t);
  const { code, stderr } = await run([{ key: "db/host", value: "v" }], "--prefix", "paris");
  assert.deepEqual([code, (await client.get("parisdb/host")).value], [0, "v"]);
  assert.match(stderr, /"parisdb\/host"\. For a folder, end the prefix with \//);
  for (const [prefix, key] of [
    ["a/", "k"],
    ["b:", "k"],
    ["c", "/k"],
    ["d", { base64: btoa("/k") }],
  ])
    assert.equal((await run([{ key, value: "v" }], "--prefix", prefix)).stderr, "", prefix);
});

test("a large import into an empty prefix reads no key on its own", async (t) => {
  const { client, run, afterNextRead } = await served(t);
  await client.put("other/k", "v");
  afterNextRead(async () => assert.fail("a key was read"));
  const entries = Array.from({ length: 300 }, (_, i) => ({ key: `${i}`, value: "v" }));
  assert.deepEqual(await run(entries, "--prefix", "new/"), {
    code: 0,
    stdout: "300 keys written\n",
    stderr: "",
  });
});

test("existing keys are read in requests that each take one round trip", async (t) => {
  const { run, fill, reads } = await importStage(t);
  const keys = Array.from({ length: 300 }, (_, i) => `k/${i}`);
  await fill(Object.fromEntries(keys.slice(1).map((key) => [key, key])));
  const input = keys.map((key) => `${JSON.stringify({ key, value: key })}\n`).join("");
  const { code, stdout, stderr } = await run("import - --if-absent --strict", { input });
  assert.deepEqual([code, stdout], [0, "1 key written, 299 were there already\n"], stderr);
  assert.equal(Math.max(...reads), fixedLimits.readKeysMax);
});
