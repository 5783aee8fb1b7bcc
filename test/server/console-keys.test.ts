/** `GET /console/keys`: its rows, and what it reads from the store. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Command, Key } from "../../protocol/types.ts";
import type { KeysPage } from "../../server/console/keys-page.ts";
import { numbered } from "../support/console-client.ts";
import { formed } from "../support/steady-cluster.ts";
import { bytes } from "../support/virtual-cluster.ts";
import { fakeApp } from "./fake-replica.ts";

async function start(t: TestContext) {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  const cost = { names: 0, records: 0 };
  const counting: typeof store = {
    ...store,
    async recordIds(kind, page) {
      const names = await store.recordIds(kind, page);
      cost.names += names.length;
      return names;
    },
    read(kind, ids) {
      if (kind === "value") cost.records += ids.length;
      return store.read(kind, ids);
    },
  };
  const { app } = fakeApp({ replica, store: counting });
  t.after(() => app.close());
  const write = async (keys: readonly string[], value: string | null = "v") => {
    const commands = keys.map(
      (key): Command => ({
        kind: "set",
        key: key as Key,
        value: value === null ? null : bytes(value),
      }),
    );
    for (let at = 0; at < keys.length; at += 500)
      await replica.propose({
        commands: commands.slice(at, at + 500),
        idempotencyKey: null,
        timeoutMs: 60_000,
      });
  };
  const get = async (query: string) => {
    Object.assign(cost, { names: 0, records: 0 });
    const response = await app.inject(`/console/keys?${query}`);
    assert.equal(response.statusCode, 200, response.body);
    const page: KeysPage = response.json();
    return { ...page, keys: page.rows.map(({ key }) => key), ...cost };
  };
  const all = async (query: string) => {
    const pages = [await get(query)];
    while (pages.at(-1).cursor !== null)
      pages.push(await get(`${query}&cursor=${pages.at(-1).cursor}`));
    return pages;
  };
  return { app, write, get, all };
}

test("a page costs the same however many keys its folders have, and a search reads only its matches", async (t) => {
  const { write, get, all } = await start(t);
  await write([...numbered("a/", 21_000), "b", "c/Needle"]);
  const root = await get("");
  assert.deepEqual(
    [root.keys, root.cursor, root.names, root.records],
    [["a/", "b", "c/"], null, 103, 3],
  );
  assert.deepEqual(root.rows[1], { kind: "key", key: "b", valueBytes: 1, version: 1 });
  const folder = await get("prefix=a/");
  assert.deepEqual([folder.rows.length, folder.names, folder.records], [100, 101, 100]);
  assert.deepEqual(
    (await all("search=nEEDLE")).map(({ keys, names, records }) => [keys, names, records]),
    [
      [[], 20_000, 0],
      [["c/Needle"], 1_003, 1],
    ],
  );
});

test("pages have each key and folder once, without tombstones, and end early at large values", async (t) => {
  const { app, write, all } = await start(t);
  const deleted = [...numbered("p/050/", 150), ...numbered("p/060/", 150), "p/070"];
  await write([...numbered("p/", 250), ...deleted, "p/060/kept", "p/", "p//x", "q"]);
  await write(deleted, null);
  const expected = [
    ...numbered("p/", 250).filter((key) => key !== "p/070"),
    "p/",
    "p//",
    "p/060/",
  ].sort();
  const keysOf = async (query: string) => (await all(query)).flatMap(({ keys }) => keys);
  assert.deepEqual(await keysOf("prefix=p/"), expected);
  const [folder] = await all("prefix=p/060/");
  assert.deepEqual([folder.keys, folder.names, folder.records], [["p/060/kept"], 1, 1]);
  assert.deepEqual(await keysOf("prefix=p/&search=p"), ["p/060/kept"]);
  assert.deepEqual(
    await keysOf("search=1"),
    expected.filter((key) => key.includes("1")),
  );
  for (const key of numbered("large/", 10)) await write([key], "x".repeat(1024 * 1024));
  assert.deepEqual(
    (await all("prefix=large/")).map(({ records }) => records),
    [8, 2],
  );
  for (const query of ["cursor=!", "limit=5", `prefix=${"x".repeat(1_025)}`])
    assert.equal((await app.inject(`/console/keys?${query}`)).statusCode, 400, query);
});
