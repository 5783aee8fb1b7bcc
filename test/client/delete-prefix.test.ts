/**
 * A prefix delete never deletes a key that was written after it returned, however late a duplicate
 * of its request arrives.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Command } from "../../protocol/types.ts";
import type { Seen } from "../cli/api-stub.ts";
import { withoutLiveIndex } from "../proposals/store-harness.ts";
import { virtualClient } from "../support/clients.ts";
import { overrideLimits } from "../support/limits.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

type Deleted = { readonly deleted: number; readonly cursor: string | null };

/** @param isOld the servers behave as the release that ignored the idempotency key on this route */
async function serve(t: TestContext, isOld = false) {
  const { cluster, servers } = await virtualDatacenters(t, {}, (app) => {
    if (!isOld) return;
    app.addHook("onRequest", async ({ url, headers, method }, reply) => {
      if (method === "DELETE") delete headers["idempotency-key"];
      if (url.includes("idempotent"))
        await reply
          .code(400)
          .send({ error: { code: "badRequest", message: "not known", where: "query" } });
    });
  });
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

for (const isOld of [false, true]) {
  test(`deletePrefix keeps later writes when its requests arrive again at ${isOld ? "an older" : "a"} server`, async (t) => {
    const { apps, urls, write, keys } = await serve(t, isOld);
    // Takes each request and never executes it, as a paused server does.
    const paused = virtualStub(t, ({ url }) =>
      isOld && url.includes("idempotent") ? oldRefusal : "reset",
    );
    for (const before of [["c/a", "c/b"], []]) {
      const client = virtualClient(t, { endpoints: [paused.url, urls[1] as string] });
      if (before.length > 0) await write(...before);
      assert.equal(await client.deletePrefix("c/"), before.length);
      await write("c/a", "c/z");
      const late: Seen[] = paused.seen.splice(0).filter(({ url }) => url !== "/readyz");
      assert.ok(late.some(({ method }) => method === "DELETE"));
      for (const { method, url, headers, body } of late)
        await apps[0]?.inject({ method: method as "DELETE", url, headers, payload: body });
      assert.deepEqual(await keys(), ["c/a", "c/z"]);
      assert.equal(await client.deletePrefix("c/"), 2);
    }
  });
}
const oldRefusal = {
  status: 400,
  body: { error: { code: "badRequest", message: "not known", where: "query" } },
};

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
  const stub = virtualStub(t, ({ url }) =>
    /cursor|none/.test(url) ? noQuorum : { status: 200, body: { deleted: 512, cursor: "aa" } },
  );
  const client = virtualClient(t, { endpoints: [stub.url], maxAttempts: 1 });
  await assert.rejects(client.deletePrefix("some/"), {
    name: "OutcomeUnknown",
    code: "noQuorum",
    details: { deleted: 512 },
  });
  await assert.rejects(client.deletePrefix("none/"), {
    name: "NothingHappened",
    code: "noQuorum",
    details: { deleted: 0 },
  });
});
