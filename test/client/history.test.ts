/** A key's history and its rollback, on real routes and replicas in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { readHistory } from "../../epoxy-client/src/history/history.ts";
import { rollBack } from "../../epoxy-client/src/history/rollback.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

async function serve(t, prepare = undefined, options = undefined) {
  const served = await virtualDatacenters(t, {}, prepare, options);
  const [client, other] = [1, 2].map((datacenter) =>
    virtualClient(t, { endpoints: [served.urlOf(datacenter)] }),
  );
  return {
    ...served,
    client,
    other,
    write: (key, ...values) => client.propose(values.map((value) => ({ kind: "set", key, value }))),
    /** Each version as `VERSION=VALUE`. */
    brief: async (key, given = {}) =>
      (await client.history(key, given)).versions
        .map(({ version, value }) => `${version}=${value}`)
        .join(" "),
    trim() {
      const { disk } = served.cluster.datacenter(1);
      disk.trimmed += disk.changes.splice(0).length;
    },
  };
}
const refused = (reason) => ({
  name: "NothingHappened",
  code: "rollbackRefused",
  details: { reason },
});
/** Runs `work` after each page of a search. */
const afterPages = (client, work) => ({
  ...client,
  raw: (...args) => client.raw(...args).then((page) => work().then(() => page)),
});

test("a lagging datacenter waits for acknowledged writes, and lists them with the times of their origin", async (t) => {
  const { cluster, client, other, write, brief } = await serve(t);
  await write("k", "a");
  await other.get("k");
  cluster.isolate(1);
  await other.delete("k");
  await virtualClock.sleep(5_000);
  assert.equal(await brief("k", { read: "local" }), "1=a");
  await assert.rejects(client.history("k"), { code: "noQuorum" });
  cluster.heal();
  const here = await client.history("k");
  const there = await other.history("k");
  const facts = ({ versions }) => versions.map(({ cursor, ...rest }) => rest);
  assert.deepEqual(facts(here), facts(there));
  const [deleted, put] = here.versions;
  assert.deepEqual([deleted.value, put.value, here.more], [null, "a", false]);
  assert.notEqual(deleted.origin, put.origin);
  assert.ok(here.reachMs > 0 && here.reachMs <= put.atMs && put.atMs <= deleted.atMs);
});

test("a search that fails over between pages has every version once", async (t) => {
  const { servers, urlOf, write, brief, client } = await serve(t);
  const values = Array.from({ length: 150 }, (_, i) => `${i + 1}`);
  await write("k", ...values);
  assert.deepEqual(
    [await brief("k", { limit: 2 }), (await client.history("k")).more],
    ["150=150 149=149", true],
  );
  assert.equal(
    (await servers[0].app.inject("/v1/history?key=k&limit=1000")).json().versions.length,
    100,
  );
  const failing = afterPages(virtualClient(t, { endpoints: [urlOf(1), urlOf(2)] }), async () => {
    servers[0].isListening = false;
    servers[0].resetConnections();
  });
  const { versions, more } = await readHistory(failing, "k", { limit: 1_000 });
  assert.deepEqual([versions.map(({ value }) => value), more], [values.reverse(), false]);
});

test("a trimmed stream still gives the current version, and the value that a kept change replaced", async (t) => {
  const { client, write, brief, trim } = await serve(t);
  for (const key of ["deleted", "overwritten", "both"]) await write(key, "a", "b");
  trim();
  assert.deepEqual(
    [await brief("deleted"), (await client.history("deleted")).reachMs],
    ["2=b", null],
  );
  await write("deleted", null);
  await write("overwritten", "c");
  await write("both", "c", null);
  assert.deepEqual(
    [await brief("deleted"), await brief("overwritten"), await brief("both")],
    ["3=null 2=b", "3=c 2=b", "4=null 3=c 2=b"],
  );
  await assert.rejects(client.rollback("overwritten", 1), {
    ...refused("version"),
    message: /reaches back to \d{4}-/,
  });
  await assert.rejects(client.rollback("both", 2), {
    ...refused("permanent"),
    message: /may have had a lease/,
  });
  await client.rollback("overwritten", 2);
  assert.equal(await brief("overwritten"), "4=b 3=c 2=b");
  await client.rollback("deleted", 2);
  assert.equal(await brief("deleted"), "4=b 3=null 2=b");
});

test("a rollback restores a counter, a deletion, an empty value, and a key whose tombstone was purged", async (t) => {
  const { cluster, client, write, brief } = await serve(t);
  for (const delta of [5, 2]) await client.add("k", delta);
  await write("k", null, "");
  for (const version of [1, 3, 3, 4, 4]) await client.rollback("k", version);
  assert.equal(await brief("k"), "7= 6=null 5=5 4= 3=null 2=7 1=5");
  await write("k", null);
  await cluster.propose(1, { kind: "forget", key: "k", version: 8 });
  assert.equal((await client.rollback("k", 2)).previousVersion, 0);
  assert.equal((await client.get("k")).value, "7");
});

test("any key and any value are restored byte for byte", async (t) => {
  const { client } = await serve(t);
  const large = Buffer.alloc(1024 * 1024, "\xffconsul1\0", "latin1");
  for (const key of ["history", "a/history", "..", "a b+c&d%", Uint8Array.of(255, 0)]) {
    const value = key === ".." ? large : large.subarray(0, 600);
    for (const each of [value, "new"]) await client.put(key, each);
    await client.rollback(key, 1);
    assert.ok((await client.get(key)).value.base64 === value.toString("base64"));
  }
  const [{ value, valueBytes }] = (await client.history("..", { preview: true })).versions;
  assert.deepEqual([value, valueBytes], [toWire(large.subarray(0, 512)), large.length]);
});

test("a write during the search is not overwritten, even if it leaves the key as it was", async (t) => {
  const { client, other, write } = await serve(t);
  for (const [past, value] of [
    ["a", "b"],
    ["a", null],
    [null, "b"],
  ]) {
    const [{ version }] = (await write("k", "first", past, value)).results;
    const racing = afterPages(client, () =>
      other.propose(["c", value].map((each) => ({ kind: "set", key: "k", value: each }))),
    );
    await assert.rejects(rollBack(racing, "k", version + 1), { code: "preconditionFailed" });
    assert.equal((await client.get("k"))?.value ?? null, value);
  }
});

test("a rollback whose response is lost is applied once, by the client's retry and by the caller's", async (t) => {
  let losses = 0;
  const { client, urlOf, write, brief } = await serve(t, (app) =>
    app.addHook("onSend", async (request) => {
      if (request.method === "POST" && losses-- > 0) request.raw.socket.destroy();
    }),
  );
  await write("k", "a", "b");
  losses = 1;
  assert.equal((await client.rollback("k", 1)).version, 3);
  losses = 1;
  await assert.rejects(
    virtualClient(t, { endpoints: [urlOf(1)], maxAttempts: 1 }).rollback("k", 2),
    { name: "OutcomeUnknown" },
  );
  await assert.rejects(client.rollback("k", 2, { ifVersion: 3 }), { code: "preconditionFailed" });
  assert.deepEqual(await client.rollback("k", 2), {
    key: "k",
    version: 4,
    previousVersion: 4,
    lease: null,
    deleted: false,
  });
  assert.equal(await brief("k"), "4=b 3=a 2=b 1=a");
});

test("locks and the gateway's records are refused, and Consul's flags return without the lock index", async (t) => {
  const { client, write } = await serve(t);
  const session = "0".repeat(36);
  const stored = (text, flags, lockIndex, held = null) =>
    toWire(encodeConsulValue({ value: Buffer.from(text), flags, lockIndex, session: held }));
  const isRefused = (key, version = 1) =>
    assert.rejects(
      client.rollback(key, version, { permanent: true, leased: true }),
      refused("lock"),
    );
  await client.lock("job", () => isRefused("job"));
  await isRefused("job");
  for (const key of ["job/.lock/tail", `.consul/sessions/${session}`])
    await write(key, "a", "b").then(() => isRefused(key));
  await write("c", stored("a", 7n, 0), stored("b", 8n, 1, session));
  await isRefused("c");
  await write("c", stored("b", 8n, 1));
  await isRefused("c", 2);
  await client.rollback("c", 1);
  assert.deepEqual((await client.get("c")).value, stored("a", 7n, 1));
});

test("a search ends at its limit or version, and does not read the older changes", async (t) => {
  const { cluster, client, write } = await serve(t);
  for (let i = 0; i < 50; i++) await write("k", `${i}`);
  const { store } = cluster.process(1);
  const { mock } = t.mock.method(store.scans ?? store, "changesBackFrom");
  for (const options of [{ limit: 1 }, { version: 50 }, { version: 99 }])
    await client.history("k", options);
  const pages = await Promise.all(mock.calls.map(({ result }) => result));
  assert.ok(pages.length >= 3 && pages.flat().length < 50);
});

test("bad input is refused", async (t) => {
  const { client, servers } = await serve(t);
  for (const query of [
    "limit=0",

    "limit=1e1",
    "version=0",
    "version=",
    "preview=1",
    "read=optimistic",
    "cursor=1",
    "key=j",
    "x=1",
  ])
    assert.equal(
      (await servers[0].app.inject(`/v1/history?key=k&${query}`)).statusCode,
      400,
      query,
    );
  for (const version of [0, 1.5, "1", undefined])
    await assert.rejects(client.rollback("k", version), TypeError);
});
