/** A prefix that ends within a folder's name changes nothing without `--allow splitsName`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli } from "./api-stub.ts";

const TENANTS = ["tenants/1/plan", "tenants/10/plan"];

async function served(t, keys: readonly string[]) {
  const [{ apiUrl }] = (await servedCluster(t)).places;
  const client = steadyClient({ endpoints: [apiUrl], token: adminToken });
  t.after(() => client.close());
  for (let at = 0; at < keys.length; at += 500)
    await client.propose(keys.slice(at, at + 500).map((key) => ({ kind: "set", key, value: "v" })));
  const run = (words: string) =>
    runCli([...words.split(" "), "--api", apiUrl], { env: { EPOXY_TOKEN: adminToken } });
  const names = async () =>
    (await client.list({ read: "linearizable" })).entries.map(({ key }) => key);
  return { client, run, names };
}

for (const [command, allowed] of [
  ["del tenants/1 --prefix", []],
  ["del tenants/1 --prefix --dry-run", TENANTS],
  ["mv tenants/1 old/1 --prefix", ["old/1/plan", "old/10/plan"]],
  ["cp tenants/1 old/1 --prefix", ["old/1/plan", "old/10/plan", ...TENANTS]],
  ["undelete tenants/1 --prefix --since 1h", TENANTS],
] as const)
  test(`${command} needs --allow splitsName to include tenants/10/`, async (t) => {
    const { client, run, names } = await served(t, TENANTS);
    if (command.startsWith("undelete")) await client.deletePrefix("tenants/");
    const before = await names();
    const { code, stdout, stderr } = await run(command);
    assert.deepEqual([code, stdout, await names()], [3, "", before]);
    assert.match(stderr, /also selects "tenants\/10\/.*--allow splitsName/);
    assert.equal((await run(`${command} --allow splitsName`)).code, 0);
    assert.deepEqual(await names(), allowed);
  });

for (const command of [
  "del acct/1 --prefix",
  "mv acct/1 acct/7 --prefix",
  "cp acct/1 acct/7 --prefix",
  "undelete acct/1 --prefix --since 1h",
])
  test(`${command} refuses the key acct/10 beside the folder acct/1/`, async (t) => {
    const { client, run, names } = await served(t, ["acct/1/x", "acct/10"]);
    if (command.startsWith("undelete")) await client.deletePrefix("acct/");
    const before = await names();
    const { code, stderr } = await run(command);
    assert.deepEqual([code, await names()], [3, before]);
    assert.match(stderr, /also selects "acct\/10".*--allow splitsName/);
  });

for (const [folder, code] of [
  [["acct/1/x"], 3],
  [[], 0],
] as const)
  test(`an undelete of acct/1 that finds only acct/10 exits with ${code} if acct/1/ has ${folder.length} keys`, async (t) => {
    const { client, run } = await served(t, [...folder, "acct/10"]);
    await client.deletePrefix("acct/10");
    assert.equal((await run("undelete acct/1 --prefix --since 1h")).code, code);
  });

test("a folder is found on a later page than the key that continues its name", async (t) => {
  const flat = Array.from({ length: 1_000 }, (_, i) => `job-${i}`);
  const { run } = await served(t, [...flat, "job/nightly"]);
  assert.equal((await run("del job --prefix")).code, 3);
});

for (const [why, prefix, keys] of [
  ["matches only keys in no further folder", "session", ["session", "session1"]],
  ["is a folder's whole name", "tenants/1", ["tenants/1/plan", "tenants/1/users/ada"]],
  ["is the name of a key and of a folder", "acct/1", ["acct/1", "acct/1/x"]],
  ["ends with punctuation", "user:", ["user:1/name", "user:10/name"]],
] as const)
  test(`a prefix that ${why} needs no flag`, async (t) => {
    const { run } = await served(t, keys);
    assert.equal((await run(`del ${prefix} --prefix`)).stdout, "ok, 2 keys deleted\n");
  });

test("a folder after the first page of keys is found before the first delete", async (t) => {
  const flat = Array.from({ length: 1_000 }, (_, i) => `job${i}`);
  const { client, run } = await served(t, [...flat, "jobs/nightly"]);
  assert.equal((await run("del job --prefix")).code, 3);
  assert.equal(await client.count({ read: "linearizable" }), 1_001);
});

test("the client's deletePrefix takes its prefix literally", async (t) => {
  const { client } = await served(t, TENANTS);
  assert.equal(await client.deletePrefix("tenants/1"), 2);
});
