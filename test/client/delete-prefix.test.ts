/**
 * A prefix delete never deletes a key that was written after it returned, however late a duplicate
 * of its request arrives.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Command } from "../../protocol/types.ts";
import { withoutLiveIndex } from "../proposals/store-harness.ts";
import { virtualClient } from "../support/clients.ts";
import { overrideLimits } from "../support/limits.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

type Deleted = { readonly deleted: number; readonly cursor: string | null };

async function serve(t: TestContext) {
  const { cluster, servers } = await virtualDatacenters(t);
  const apps = servers.map(({ app }) => app);
  const urls = servers.map(({ url }) => url);
  const run = (commands: readonly Command[]) =>
    cluster.replica(3).propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });
  const write = (...keys: string[]) => run(keys.map((key) => set(key, "v")));
  const keys = async () => {
    const all = {
      prefix: "",
      after: null,
      limit: 1_000,
      delimiter: "",
      read: "linearizable",
      timeoutMs: 30_000,
    } as const;
    return (await cluster.replica(3).list(all)).entries.map(({ key }) => key);
  };
  const remove = async (datacenter: number, query: string, key: string): Promise<Deleted> => {
    const response = await apps[datacenter - 1]?.inject({
      method: "DELETE",
      url: `/v1/kv?${query}`,
      headers: { "idempotency-key": key },
    });
    assert.equal(response?.statusCode, 200);
    return response.json();
  };
  return { cluster, apps, urls, write, keys, remove };
}

test("deletePrefix keeps later writes when its delete arrives again", async (t) => {
  const { apps, urls, write, keys } = await serve(t);
  await write("c/a", "c/b");
  const page = (await apps[0].inject("/v1/kv?prefix=c/&read=linearizable")).json();
  // Serves the list, but takes the delete and never executes it, as a server does that is paused.
  const paused = virtualStub(t, ({ method }) =>
    method === "GET" ? { status: 200, body: page } : "reset",
  );
  const client = virtualClient(t, { endpoints: [paused.url, urls[1]] });
  assert.equal(await client.deletePrefix("c/"), 2);
  await write("c/a", "c/z");
  const { url, headers, body } = paused.seen.find(({ method }) => method === "POST");
  const late = await apps[0].inject({ method: "POST", url, headers, payload: body });
  assert.deepEqual([late.statusCode, await keys()], [200, ["c/a", "c/z"]]);
});

test("a retry with the same Idempotency-Key gets the first response at any datacenter, and deletes nothing", async (t) => {
  const { apps, write, keys, remove } = await serve(t);
  await write("a/1", "a/2");
  assert.deepEqual(await remove(1, "prefix=a/", "once"), { deleted: 2, cursor: null });
  assert.deepEqual(await remove(1, "prefix=b/", "once"), { deleted: 0, cursor: null });
  assert.deepEqual(await remove(2, "prefix=a/", "once"), { deleted: 2, cursor: null });
  await write("a/1", "a/3", "b/1");
  assert.deepEqual(await remove(2, "prefix=a/", "once"), { deleted: 2, cursor: null });
  assert.deepEqual(await remove(2, "prefix=b/", "once"), { deleted: 0, cursor: null });
  assert.equal(
    (await apps[0]?.inject({ method: "DELETE", url: "/v1/kv?prefix=a/&idempotent=true" }))
      ?.statusCode,
    400,
  );
  assert.deepEqual(await keys(), ["a/1", "a/3", "b/1"]);
});

test("a loop that loses the first response of every page skips no key, and counts each once", async (t) => {
  const { write, keys, remove } = await serve(t);
  const names = ["p", "p\0", "p\0\0", "p\0\0\0", "p1", "p2", "p3", "p4", "p5"];
  await write(...names, "o", "q");
  let deleted = 0;
  for (let cursor: string | null = "", pages = 0; cursor !== null; pages++) {
    assert.ok(pages < names.length, "the loop makes progress");
    const query: string = `prefix=p&limit=2&cursor=${cursor}`;
    await remove(1, query, "one key for all pages");
    // Written during the loop, so it may stay. It must not make the loop repeat a page for ever.
    if (pages < 2) await write("p");
    const page = await remove(2, query, "one key for all pages");
    deleted += page.deleted;
    cursor = page.cursor;
  }
  assert.deepEqual(
    (await keys()).filter((key) => key !== "p"),
    ["o", "q"],
  );
  assert.equal(deleted, names.length + 1);
});

test("a full last page, and a page of only tombstones, are recorded too", async (t) => {
  const { cluster, write, keys, remove } = await serve(t);
  await write(...Array.from({ length: 512 }, (_, i) => `f/${1_000 + i}`));
  const full = await remove(1, "prefix=f/&limit=512", "full");
  assert.deepEqual(
    [full.deleted, await remove(1, `prefix=f/&cursor=${full.cursor}`, "full")],
    [512, { deleted: 0, cursor: null }],
  );
  for (const datacenter of [1, 2, 3]) withoutLiveIndex(cluster.datacenter(datacenter).disk);
  const undo = overrideLimits(cluster.limits, { listNamesMax: 50, listEmptyMax: 1 });
  const empty = await remove(1, "prefix=f/", "empty");
  assert.deepEqual([empty.deleted, typeof empty.cursor], [0, "string"]);
  await write("f/1000");
  assert.equal((await remove(2, "prefix=f/", "empty")).deleted, 0);
  undo();
  assert.deepEqual(await keys(), ["f/1000"]);
});

test("a call that fails after it has deleted keys does not say that nothing happened", async (t) => {
  const noQuorum = { status: 503, body: { error: { code: "noQuorum", message: "no quorum" } } };
  // One body serves as the first page of the list, and as the result of its delete.
  const body = { entries: [{ key: "some/1", version: 1 }], cursor: "aa", results: [{ ok: true }] };
  const stub = virtualStub(t, ({ url }) =>
    /cursor|none/.test(url) ? noQuorum : { status: 200, body },
  );
  const client = virtualClient(t, { endpoints: [stub.url], maxAttempts: 1 });
  await assert.rejects(client.deletePrefix("some/"), {
    name: "OutcomeUnknown",
    code: "noQuorum",
    details: { deleted: 1 },
  });
  await assert.rejects(client.deletePrefix("none/"), {
    name: "NothingHappened",
    code: "noQuorum",
    details: { deleted: 0 },
  });
});
