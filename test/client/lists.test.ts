/**
 * The client's calls for all keys with a prefix, over the server's own routes, and beside servers
 * that do not know them.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type ListAllOptions, OutcomeUnknown } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { startStub } from "../cli/api-stub.ts";
import { withoutLiveIndex } from "../proposals/store-harness.ts";
import { fakeApp, fakeReplica } from "../server/fake-replica.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { overrideLimits } from "../support/limits.ts";
import { bytes, formed, set } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

test("lists, counts and deletes keys by prefix across pages", async (t) => {
  const cluster = await formed(t);
  const { app, url } = await virtualServer(t, {
    replica: cluster.replica(2),
    store: cluster.process(2).store,
  });
  const client = virtualClient(t, { endpoints: [url] });
  const names = Array.from({ length: 1_203 }, (_, i) => `many/${1_000 + i}`);
  for (let at = 0; at < names.length; at += 500)
    await cluster.replica(1).propose({
      commands: names.slice(at, at + 500).map((name) => set(name, "v")),
      idempotencyKey: null,
      timeoutMs: 30_000,
    });
  for (const name of ["t", "t/a/1", "t/a/2", "t/b"]) await cluster.propose(1, set(name, name));
  const read = "linearizable";

  assert.equal(await client.count({ prefix: "many/", read }), 1_203);
  assert.equal(await client.count({ prefix: "t/", delimiter: "/" }), 2);
  const { entries, folders, cursor } = await client.list({ prefix: "t/", delimiter: "/", read });
  assert.deepEqual(
    [entries, folders, cursor],
    [[{ key: "t/b", value: "t/b", version: 1 }], ["t/a/"], null],
  );
  assert.deepEqual((await client.list({ prefix: "t", keysOnly: true, limit: 1 })).entries, [
    { key: "t", version: 1 },
  ]);

  const all = async (options: ListAllOptions) => {
    const found: unknown[] = [];
    for await (const { key } of client.listAll(options)) found.push(key);
    return found;
  };
  assert.deepEqual(await all({ prefix: "many/", read }), names);
  assert.deepEqual(await all({ prefix: "t/", keysOnly: true }), ["t/a/1", "t/a/2", "t/b"]);
  assert.deepEqual(await all({ prefix: "none" }), []);

  const reported: number[] = [];
  assert.equal(
    await client.deletePrefix("many/", { progress: (deleted) => reported.push(deleted) }),
    1_203,
  );
  assert.deepEqual(reported, [512, 1_024, 1_203]);
  assert.equal(await client.count({ read }), 4);
  assert.equal(await client.deletePrefix("many/"), 0);

  for (const datacenter of [1, 2, 3]) withoutLiveIndex(cluster.datacenter(datacenter).disk);
  const undo = overrideLimits(cluster.limits, { listNamesMax: 300, listEmptyMax: 1 });
  await client.put("many/z", "v");
  const first = await client.list({ prefix: "many/", read });
  assert.deepEqual([first.entries, typeof first.cursor], [[], "string"]);
  assert.deepEqual(await all({ prefix: "many/", read }), ["many/z"]);
  assert.equal(await client.count({ prefix: "many/", read }), 1);
  await client.delete("many/z");
  undo();

  await cluster.propose(3, { kind: "set", key: "bytes/\xff" as never, value: bytes("1") });
  assert.equal(await client.deletePrefix(new Uint8Array([...bytes("bytes/"), 0xff])), 1);
  await assert.rejects(client.deletePrefix(""), TypeError);
  for (const query of ["", "?prefix=", "?prefix=a&limit=0", "?prefix=a&read=local"])
    assert.equal(
      (await app.inject({ method: "DELETE", url: `/v1/kv${query}` })).statusCode,
      400,
      query,
    );
  for (const query of ["read=optimistic", "keysOnly=1"])
    assert.equal((await app.inject(`/v1/kv?${query}`)).statusCode, 400, query);
});

test("a deletePrefix that fails midway reports how many keys it deleted", async (t) => {
  const pages = [
    { status: 200, body: { entries: [{ key: "old/1", version: 1 }], cursor: "aa" } },
    { status: 504, body: { error: { code: "outcomeUnknown", message: "late" } } },
  ];
  const stub = await startStub(({ method, url }) =>
    method === "POST"
      ? { status: 200, body: { results: [{ ok: true }] } }
      : pages[url.includes("cursor=aa") ? 1 : 0],
  );
  const client = steadyClient({ endpoints: [stub.url], maxAttempts: 2 });
  t.after(async () => {
    await client.close();
    await stub.close();
  });
  await assert.rejects(client.deletePrefix("old/"), (thrown) => {
    assert.ok(thrown instanceof OutcomeUnknown);
    assert.match(thrown.message, /^late\. 1 key was deleted before$/);
    return thrown.details["deleted"] === 1;
  });
});

test("a deletion whose response was lost, and which is executed much later, leaves what was written since", async (t) => {
  const replica = fakeReplica();
  let executeLate: (() => Promise<unknown>) | null = null;
  const propose: typeof replica.propose = async (input) => {
    if (executeLate !== null) return replica.propose(input);
    executeLate = () => replica.propose(input);
    throw new EpoxyError("outcomeUnknown", "late");
  };
  const { app } = fakeApp({ replica: { ...replica, propose } });
  const client = steadyClient({ endpoints: [await app.listen({ host: "127.0.0.1", port: 0 })] });
  t.after(async () => {
    await client.close();
    await app.close();
  });
  await replica.propose({
    commands: [set("a/1", "old"), set("a/2", "old")],
    idempotencyKey: null,
    timeoutMs: 1_000,
  });
  assert.equal(await client.deletePrefix("a/"), 2);
  await client.put("a/1", "new");
  await (executeLate as unknown as () => Promise<unknown>)();
  assert.deepEqual((await client.list({ prefix: "a/" })).entries, [
    { key: "a/1", value: "new", version: 3 },
  ]);
});
