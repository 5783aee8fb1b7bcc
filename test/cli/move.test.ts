/**
 * What `epoxy cp`, `epoxy mv` and `epoxy import --prefix` print, and their exit codes.
 * test/client/move.slow.test.ts has the rules of a move.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EpoxyError } from "../../protocol/errors.ts";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

async function served(t, ...keys: string[]) {
  const { places, replicas } = await servedCluster(t);
  const client = steadyClient({ endpoints: [places[0].apiUrl], token: adminToken });
  t.after(() => client.close());
  if (keys.length > 0) await client.propose(keys.map((key) => ({ kind: "set", key, value: key })));
  const run = async (words: string, input = "") => {
    const { code, stdout, stderr } = await runCli(
      [...words.split(" "), "--api", places[0].apiUrl],
      {
        env: { EPOXY_TOKEN: adminToken },
        input,
      },
    );
    return [code, stdout, stderr] as const;
  };
  const names = async () =>
    (await client.list({ read: "linearizable", limit: 1_000 })).entries.map(({ key }) => key);
  return { client, replica: replicas[0], run, names };
}

test("cp and mv take one key, and say what is in the way", async (t) => {
  const { run, names } = await served(t, "a", "ab", "other");
  assert.deepEqual(await run("cp a b"), [0, "1 key copied\n", ""]);
  assert.deepEqual(await run("cp a b"), [0, "1 key copied, 1 was there already\n", ""]);
  const [code, stdout, stderr] = await run("mv a other");
  assert.deepEqual([code, stdout], [3, ""]);
  assert.match(
    stderr,
    /Give --overwrite .*\n {2}a\n.*no key was moved, because a destination exists/,
  );
  assert.deepEqual((await run("mv a other --if-absent")).slice(0, 2), [0, "0 keys moved\n"]);
  assert.deepEqual(await run("mv a other --overwrite"), [0, "1 key moved, 1 overwritten\n", ""]);
  assert.match(`${await run("mv a c")}`, /^3,,.*"a" is absent. For a folder, give --prefix/);
  assert.match(`${await run("mv a ab --prefix")}`, /^2,,.*the prefixes overlap/);
  assert.match(`${await run("mv -r a c")}`, /^2,,.*Use --prefix for a folder/s);
  assert.deepEqual(await run("mv x/ y/ --prefix"), [
    0,
    "0 keys moved\n",
    "No key has this prefix. Check it with epoxy list.\n",
  ]);
  assert.deepEqual(await names(), ["ab", "b", "other"]);
});

test("--dry-run has a line for each key and the exit code of the move, and changes nothing", async (t) => {
  const { client, run, names } = await served(t, "a/new\n", "a/old", "b/old");
  await client.put("a/with-lease", "v", { lease: await client.lease({ ttlMs: 3_600_000 }) });
  const before = await names();
  const [code, stdout, stderr] = await run("mv a/ b/ --prefix --overwrite --dry-run");
  const lines = [
    "create\ta/new\\x0a\tb/new\\x0a",
    "overwrite\ta/old\tb/old",
    "skip:leased\ta/with-lease\tb/with-lease",
    "2 keys would be moved, 1 overwritten",
  ];
  assert.deepEqual([code, stdout, await names()], [3, `${lines.join("\n")}\n`, before]);
  assert.match(stderr, /^1 key skipped: .* give --leased.\n {2}a\/with-lease\n$/);
  assert.deepEqual(await run("mv a/ b/ --prefix --overwrite"), [
    3,
    "2 keys moved, 1 overwritten\n",
    stderr,
  ]);
  const [, report] = await run("mv a/ b/ --prefix --leased --json");
  assert.deepEqual(JSON.parse(report), {
    done: 1,
    overwritten: 0,
    same: 0,
    skipped: {},
    added: 0,
    isAtomic: true,
  });
});

test("--base64 takes and shows binary keys", async (t) => {
  const { run, names } = await served(t, "a/é");
  const [from, to, moved] = ["a/\xc3", "\xff", "\xff\xa9"].map(btoa);
  assert.equal(
    (await run(`mv ${from} ${to} --prefix --base64 --dry-run`))[1].split("\n")[0],
    `create\t${btoa("a/\xc3\xa9")}\t${moved}`,
  );
  await run(`mv ${from} ${to} --prefix --base64`);
  assert.deepEqual(await names(), [{ base64: moved }]);
});

test("a large folder is announced, and a move with an unknown outcome is completed by a second run", async (t) => {
  const keys = Array.from({ length: 300 }, (_, i) => `a/${i}`).sort();
  const { replica, run, names } = await served(t, ...keys);
  const { propose } = replica;
  replica.propose = async (input) => {
    if (input.commands.length < 256)
      throw new EpoxyError("outcomeUnknown", "the outcome is unknown");
    return propose(input);
  };
  const [code, , stderr] = await run("mv a/ b/ --prefix");
  assert.equal(code, 5);
  assert.match(
    stderr,
    /^300 keys do not fit into one transaction.*\nAt least 256 of 300 keys were moved. Run the command again/,
  );
  replica.propose = propose;
  assert.deepEqual(await run("mv a/ b/ --prefix"), [0, "44 keys moved\n", ""]);
  assert.deepEqual(
    await names(),
    keys.map((key) => key.replace("a/", "b/")),
  );
});

test("import --prefix puts the prefix before the keys of every format, and checks the whole key", async (t) => {
  const { run, names } = await served(t);
  const lineOf = (key: unknown) => `${JSON.stringify({ key, value: "v!" })}\n`;
  const [, written, warning] = await run(
    "import - --prefix é/",
    lineOf("a") + lineOf({ base64: "/w==" }) + lineOf(".consul/locks/a"),
  );
  assert.deepEqual(
    [written, warning.slice(0, 29)],
    ["2 keys written\n", "1 key below .consul/ left out"],
  );
  assert.equal((await run("import - --prefix .consul/locks/", lineOf("a")))[1], "0 keys written\n");
  await run("import - --prefix consul/", '[{"key":"a","flags":0,"value":"dg=="}]');
  await run(
    "import - --prefix /w== --base64",
    '{"header":{},"kvs":[{"key":"YQ==","mod_revision":2,"value":"dg=="}],"count":1}',
  );
  assert.match(
    `${await run("import - --prefix p/", lineOf("a") + lineOf("k".repeat(1_023)))}`,
    /^2,,.*line 2: key must be 1 to 1024 bytes, it has 1025/,
  );
  assert.match(`${await run("import - --prefix p/", lineOf(""))}`, /^2,,.*it has 0/);
  assert.match(`${await run("import - --prefix ", lineOf("a"))}`, /^2,,.*--prefix is empty/);
  assert.deepEqual(await names(), [
    "consul/a",
    "é/a",
    { base64: btoa("\xc3\xa9/\xff") },
    { base64: btoa("\xffa") },
  ]);
});

test("a key with a TTL is no lock, so it moves unasked and keeps its lease", async (t) => {
  const { client, run } = await served(t, "a/1");
  await client.put("a/trial", "v", { ttlMs: 604_800_000 });
  const { lease } = await client.get("a/trial");
  assert.deepEqual(await run("mv a/ b/ --prefix"), [0, "2 keys moved\n", ""]);
  assert.equal((await client.get("b/trial")).lease, lease);
});

test("import --prefix overwrites only when it is asked to", async (t) => {
  const { client, run } = await served(t, "p/a");
  const file = '{"key":"a","value":"imported"}\n';
  assert.equal(
    (await run("import - --prefix p/", file))[1],
    "0 keys written, 1 was there already\n",
  );
  assert.equal((await run("import - --prefix p/ --overwrite", file))[1], "1 key written\n");
  assert.equal((await client.get("p/a")).value, "imported");
});

test("a copy warns of a missing slash and of a shared lease, and a refused one still prints JSON", async (t) => {
  const { client, run } = await served(t, "a/1", "b/1");
  await client.put("a/2", "v", { ttlMs: 3_600_000 });
  assert.match(
    (await run("cp a/ c --prefix"))[2],
    /only one of the two ends with a slash.*\n1 key with a warning: the destination gets the lease of its source/is,
  );
  const [code, stdout] = await run("cp a/2 b/1 --json");
  assert.deepEqual(
    [code, JSON.parse(stdout).done, JSON.parse(stdout).skipped],
    [3, 0, { exists: { count: 1, keys: ["a/2"] } }],
  );
});

test("a likely mistake in a name gets a warning with the remedy, and the command does as it was told", async (t) => {
  const { run, names } = await served(t, "empty/", "old/", "old/a", "a/host", "user:1");
  for (const [line, expected] of [
    [
      "mv old/ new/",
      /^0,1 key moved\n,Only the key with the folder's name is moved.* give --prefix/,
    ],
    ["mv empty/ void/", /^0,1 key moved\n,$/],
    ["mv a/host archive/ --overwrite", /^0,1 key moved\n,.*add its name to the destination/],
    ["mv user: person: --prefix", /^0,1 key moved\n,$/],
    [
      "cp old/* prod/ --prefix",
      /^0,0 keys copied\n,No key has this prefix. A prefix has no wildcards/,
    ],
  ] as const)
    assert.match(`${await run(line)}`, expected);
  assert.deepEqual(await names(), ["archive/", "new/", "old/a", "person:1", "void/"]);
});

test("a copy, a move and their dry runs count the destinations that gain, lose or change a TTL", async (t) => {
  const { client, run } = await served(t, "b/gains", "a/loses");
  for (const key of ["a/gains", "b/loses", "a/other", "b/other"])
    await client.put(key, "v", { ttlMs: 3_600_000 });
  const one = (name: string) => ({ count: 1, from: `a/${name}`, to: `b/${name}` });
  for (const command of ["cp --dry-run", "mv --dry-run", "mv"]) {
    const [code, stdout, stderr] = await run(`${command} a/ b/ --prefix --overwrite --json`);
    const { warnings } = JSON.parse(stdout.trim().split("\n").at(-1));
    assert.deepEqual(
      [code, warnings],
      [0, { gainsTtl: one("gains"), losesTtl: one("loses"), sharesTtl: one("other") }],
    );
    assert.match(
      stderr,
      /^1 key .*a permanent destination gets the TTL.*\n {2}a\/gains to b\/gains\n1 key .*never expires/,
    );
  }
});

test("--json prints one document for an absent key", async (t) => {
  const { run } = await served(t);
  for (const command of ["mv", "cp"]) {
    const [code, stdout, stderr] = await run(`${command} a b --json`);
    assert.deepEqual([code, JSON.parse(stdout).done], [3, 0]);
    assert.match(stderr, /"a" is absent/);
  }
});
