/** The console's routes for one key: its history, and its value in each datacenter. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Key, Write } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import type { CopyAt } from "../../server/console/key-copies.ts";
import type { KeyView } from "../../server/console/key-view.ts";
import { buildPeerApp } from "../../server/peers/port.ts";
import { adminToken, peerSecret, servedCluster } from "../support/served-cluster.ts";
import { anInstance, fakeApp, fakeChanges, fakePeerDeps, fakeReplica } from "./fake-replica.ts";

const write = (key: string, version: number, text = `v${version}`): Write => ({
  kind: "value",
  id: key as Key,
  record: { value: Buffer.from(text), version },
});

function historyOver(t: TestContext, store: ReturnType<typeof fakeChanges>) {
  const { app } = fakeApp({ store });
  t.after(() => app.close());
  const get = (query: string) => app.inject({ url: `/v1/history?${query}` });
  const pages = async () => {
    const all = [(await get("key=k&preview=true")).json()];
    while (all.at(-1).cursor !== null)
      all.push((await get(`key=k&preview=true&cursor=${all.at(-1).cursor}`)).json());
    return all;
  };
  return {
    get,
    pages,
    versions: async () =>
      (await pages()).flatMap((page) => page.versions.map(({ version }) => version)),
  };
}

const downFrom = (first: number, last: number) =>
  Array.from({ length: first - last + 1 }, (_, i) => first - i);

test("the pages have every kept version once, also if one change has many", async (t) => {
  const store = fakeChanges();
  for (let version = 1; version <= 50; version++)
    store.push({ instance: anInstance, writes: [write("k", version), write("k2", version)] });
  const together = downFrom(100, 51).reverse();
  store.push({
    instance: anInstance,
    writes: together.flatMap((version) => [write("j", version), write("k", version)]),
  });
  const { pages, versions } = historyOver(t, store);
  assert.deepEqual(await versions(), downFrom(100, 1));
  assert.ok((await pages()).every((page) => page.versions.length <= 20));
  for (const oldest of [2, 13, 38, 50]) {
    store.trimBefore(oldest);
    assert.deepEqual(await versions(), downFrom(100, oldest));
  }
});

test("one request reads a bounded number of changes and of bytes", async (t) => {
  for (const [count, text, readMax] of [
    [25_000, "", 10_200],
    [40, "x".repeat(1024 * 1024), 8],
  ] as const) {
    const store = fakeChanges();
    store.push({ instance: anInstance, writes: [write("k", 7)] });
    const other = { instance: anInstance, writes: [write("other", 1, text)] };
    for (let i = 0; i < count; i++) store.push(other);
    let read = 0;
    const changesBackFrom: typeof store.changesBackFrom = async (position, page) => {
      const changes = await store.changesBackFrom(position, page);
      read += changes.length;
      return changes;
    };
    const { get, versions } = historyOver(t, { ...store, changesBackFrom });
    assert.deepEqual((await get("key=k")).json().versions, []);
    assert.ok(read <= readMax, String(read));
    assert.deepEqual(await versions(), [7]);
  }
});

test("a whole value comes from its change, or from the change that replaced it", async (t) => {
  const store = fakeChanges();
  const previous = ["of the other key", "before"].map((text, i) => ({
    value: Buffer.from(text),
    version: 3 + i,
  }));
  store.push({
    instance: anInstance,
    writes: [write("other", 9), write("k", 5, "x".repeat(600))],
    previous,
  });
  const { get, pages } = historyOver(t, store);
  const found = (await pages())[0]?.versions[0];
  assert.deepEqual([found.value, found.valueBytes, found.atMs], ["x".repeat(512), 600, null]);
  const versionOf = async (version: number) =>
    (await get(`key=k&version=${version}&cursor=${found.cursor}`)).json();
  assert.equal((await versionOf(5)).versions[0].value, "x".repeat(600));
  assert.equal((await versionOf(4)).earlier.value, "before");
  const { versions, earlier } = await versionOf(3);
  assert.deepEqual([versions, earlier], [[], undefined]);
});

test("the timestamp of an idempotency key that names its hour is marked as only that hour", async (t) => {
  const store = fakeChanges();
  for (const [i, id] of ["plain", "2\tgenerated"].entries()) {
    const idempotencyWrite = {
      kind: "idempotency",
      id,
      record: { stampMs: 7_200_000, outcome: { kind: "results", results: [] } },
    } as unknown as Write;
    store.push({ instance: anInstance, writes: [write("k", i + 1), idempotencyWrite] });
  }
  const [page] = await historyOver(t, store).pages();
  assert.deepEqual(
    page?.versions.map(({ isHourOnly }) => isHourOnly),
    [true, false],
  );
});

test("the key's view reaches the oldest kept change, as in a datacenter that has just joined", async (t) => {
  const store = fakeChanges();
  for (let version = 1; version <= 20; version++)
    store.push({ instance: anInstance, writes: [write("k", version)] });
  const { app } = fakeApp({ store });
  t.after(() => app.close());
  for (const oldest of [12, 14, 20]) {
    store.trimBefore(oldest);
    const { versions } = (await app.inject({ url: "/console/key?key=k" })).json<KeyView>();
    assert.deepEqual(
      versions.map(({ version }) => version),
      downFrom(20, oldest),
    );
  }
});

test("a token for a prefix gets its keys in all datacenters, and nothing about other keys", async (t) => {
  const token = "the-services-of-team-a";
  const tokens = [
    { scope: "admin" as const, token: new Secret(adminToken) },
    { scope: "read" as const, prefix: "a/", token: new Secret(token) },
  ];
  const { places } = await servedCluster(t, { tokens });
  const client = createClient({ endpoints: [places[0].apiUrl], token: adminToken });
  t.after(() => client.close());
  const key = { base64: Buffer.from("a/\xff?", "latin1").toString("base64") };
  await client.propose([
    { kind: "set", key: "b/hidden", value: "hidden" },
    { kind: "set", key, value: "mine" },
  ]);
  // A linearizable read waits until its datacenter has executed the write.
  for (const { apiUrl } of places)
    await fetch(`${apiUrl}/v1/kv/a/%FF%3F`, { headers: { authorization: `Bearer ${token}` } });
  const get = (path: string) =>
    fetch(`${places[0].apiUrl}${path}`, {
      headers: { authorization: `Bearer ${token}` },
    });
  const [first] = (await (await get("/v1/history?key=a/%FF%3F")).json()).versions;
  assert.deepEqual([typeof first?.origin, typeof first?.atMs], ["string", "number"]);
  for (const path of ["/console/key?", "/v1/history?", "/console/key/datacenters?"]) {
    const text = await (await get(`${path}key=a/%FF%3F`)).text();
    assert.match(text, /"mine"/, path);
    assert.doesNotMatch(text, /hidden|changesSearched/, path);
    assert.equal((await get(`${path}key=b/hidden`)).status, 403, path);
  }

  const copies = async () => {
    const { datacenters } = (await (await get("/console/key/datacenters?key=a/%FF%3F")).json()) as {
      datacenters: CopyAt[];
    };
    return datacenters.map((each) => (each.status === "read" ? each.copy.value : each.status));
  };
  assert.deepEqual(await copies(), ["mine", "mine", "mine"]);
  const handleQuery = () => Promise.reject(new EpoxyError("notReady", "this replica is learning"));
  const refusing = buildPeerApp(
    fakePeerDeps(fakeReplica().handle, { secrets: [peerSecret], handleQuery }),
  );
  t.after(() => refusing.close());
  places[1].peerUrl = await refusing.listen({ host: "127.0.0.1", port: 0 });
  assert.deepEqual(await copies(), ["mine", "refused", "mine"]);
  await refusing.close();
  assert.deepEqual(await copies(), ["mine", "unreachable", "mine"]);
});
