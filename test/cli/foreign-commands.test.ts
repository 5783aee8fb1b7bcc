/** Commands that users of etcdctl and consul type: they work, or the error names the equivalent. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { runCli, startStub } from "./api-stub.ts";
import { virtualCli } from "./virtual-cli.ts";

test("commands of etcdctl and consul with the same meaning run against three replicas", async (t) => {
  const { places } = await servedCluster(t);
  const endpoints = `--endpoints=${places.map(({ apiUrl }) => apiUrl.replace("http://", "")).join(",")}`;
  const ran = (words: string) =>
    runCli([endpoints, ...words.split(" ")], { env: { EPOXY_TOKEN: adminToken } });
  const run = async (words: string) => {
    const { code, stdout, stderr } = await ran(words);
    assert.equal(code, 0, `${words}: ${stderr}`);
    return stdout;
  };
  await run("kv put config/a 1");
  await run("put config/b 2");
  assert.equal(await run("kv get config/a"), "1");
  for (const words of [
    "get config/ --prefix",
    "kv get -recurse config/",
    "kv get -recurse",
    "get  --prefix",
  ])
    assert.equal(await run(words), "config/a\t1\t1\nconfig/b\t1\t2\n");
  assert.equal(await run("get config/ --prefix --keys-only --limit 1"), "config/a\n");
  assert.equal(await run("kv delete -recurse config/"), "ok, 2 keys deleted\n");
  await run("kv put -- -recurse 3");
  assert.equal(await run("kv get -- -recurse"), "3");

  const id = (await run("lease grant 600")).trim();
  await run("put session alice --ttl 900");
  const { lease } = JSON.parse(await run("get session --json"));
  assert.equal((await ran("put session bob --ttl 900 --if-absent")).code, 3);
  const { leases } = JSON.parse(await run("lease list --json"));
  const ttls = Object.fromEntries(
    leases.map((each: { id: string; ttlMs: number }) => [each.id, each.ttlMs]),
  );
  assert.deepEqual(ttls, { [id]: 600_000, [lease]: 900_000 }, "the refused put leaves no lease");

  assert.match(await run("member list"), /^1\tdc-1\tactive\t/);
  assert.match(await run("endpoint status"), /^1\tdc-1\tactive\tyes\t/);
  assert.equal(await run("endpoint health"), "all 3 voters are ready; writes survive 1 failure\n");
  assert.match(await run("snapshot save -"), /^\{"epoxyBackup"/);
  assert.equal(await run("version"), await run("--version"));
});

test("the kv commands keep a leading slash, and warn that consul strips it", async (t) => {
  const { client, run } = await virtualCli(t);
  for (const words of ["kv put shop/a /path", "put /shop/b 1"])
    assert.equal((await run(words)).stderr, "", words);
  for (const words of [
    "kv put /shop/a 1",
    "kv get --timeout 5 /shop/a",
    "kv get -recurse /shop/",
    "kv delete -recurse /shop/",
  ]) {
    const { code, stderr } = await run(words);
    assert.equal(code, 0, words);
    assert.match(stderr, /consul strips the leading slash of "\/shop\/.*leave it out/, words);
  }
  assert.deepEqual((await client.list()).entries, [{ key: "shop/a", value: "/path", version: 1 }]);
});

const refused: readonly (readonly [string, RegExp])[] = [
  ["snapshot restore f", /epoxy restore FILE --store URL/],
  ["lease keep-alive 1", /epoxy lease renew ID/],
  ["--json compact 7", /trimmed automatically.*epoxy history KEY/],
  ["get k --rev 1", /epoxy history KEY/],
  ["user add root", /--token-file/],
  ["kv put k @file", /epoxy put KEY - < file/],
  ["kv put --base64 aw== dg==", /applies to the key/],
  ["kv get -keys a/", /epoxy list PREFIX --keys-only/],
  ["kv delete -recurse", /missing required argument/],
  ["del  --prefix", /at least one/],
  ["get a z", /no key ranges/],
  ["get", /missing required argument 'key'/],
  ["get k --limit 1", /need --prefix/],
  ["get k -w json", /Use --json/],
  ["put k", /give - as the value/],
  ["put k v --ttl 1", /from 2 to 604800/],
  ["put k v --ttl 9 --lease 1", /cannot be used with/],
  ["put k v --ttl 9 --if-version x", /whole number/],
  ["lock --owner epoxy-semaphore:2 k true", /reserved for semaphores/],
  ["lease grant 60 --ttl 9", /give the TTL once/],
  ["member add dc-4 --peer-urls=http://p:4", /Use --peer-url URL/],
  ["members replace dc-1 dc-4 --peer-url http://p:4", /give both addresses of dc-4/],
];
for (const [words, says] of refused) {
  test(`epoxy ${words} is refused with advice, and sends nothing`, async (t) => {
    const stub = await startStub(() => ({ status: 500 }));
    t.after(() => stub.close());
    const { code, stderr } = await runCli(words.split(" "), { env: { EPOXY_API: stub.url } });
    assert.deepEqual([code, stub.seen], [2, []], stderr);
    assert.match(stderr, says);
  });
}

test("get --prefix is linearizable unless --read says otherwise", async (t) => {
  const stub = await startStub(() => ({ status: 200, body: { entries: [], cursor: null } }));
  t.after(() => stub.close());
  for (const more of [[], ["--read", "local"]])
    await runCli(["get", "a", "--prefix", "--api", stub.url, ...more]);
  assert.deepEqual(
    stub.seen.map(({ url }) => url.includes("read=linearizable")),
    [true, false],
  );
});

test("in members add, --api is the datacenter that gets the request", async (t) => {
  const stub = await startStub(() => ({ status: 202, body: { generation: 3 } }));
  t.after(() => stub.close());
  const add = ["members", "add", "dc-4"];
  await runCli([...add, "--peer-url", "http://p:4", "--api-url", "http://a:4", "--api", stub.url]);
  await runCli(["--api", stub.url, ...add, "--peer-url", "http://p:4", "--api-url", "http://a:4"]);
  const body = '{"name":"dc-4","peerUrl":"http://p:4","apiUrl":"http://a:4"}';
  assert.deepEqual(
    stub.seen.map((seen) => seen.body),
    [body, body],
  );
});
