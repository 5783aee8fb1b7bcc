/** Caches and batched watches never show part of a transaction. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;

/**
 * `faults.edit` rewrites what a watch sends, and `faults.beforePage` runs before each later page of
 * a list.
 */
async function stage(t) {
  const faults = { edit: (text) => text, beforePage: () => {} };
  const { cluster, servers, urlOf } = await virtualDatacenters(t, {}, (app) =>
    app.addHook("onRequest", async ({ url }, { raw }) => {
      if (url.includes("cursor=")) await faults.beforePage();
      if (!url.startsWith("/v1/watch")) return;
      const write = raw.write.bind(raw);
      raw.write = (chunk) => write(faults.edit(String(chunk)));
    }),
  );
  const client = virtualClient(t, { endpoints: [urlOf(1), urlOf(2)] });
  const writer = virtualClient(t, { endpoints: [urlOf(3)] });
  // The last key is outside the watched prefix.
  const write = (n) =>
    writer.txn({
      checks: [],
      commands: ["a/1", "a/2", "b"].map((key) => ({ kind: "set", key, value: `${n}` })),
    });
  await write(0);
  await sleep(500);
  return { cluster, servers, client, faults, write };
}

/** `seen` has the states that the listener saw. */
async function observe(client) {
  const seen = new Set();
  let cache = null;
  const state = () => [...cache.entries()].map(({ value }) => value).join();
  cache = await client.cache("a/", { change: () => cache !== null && seen.add(state()) });
  return { state, seen };
}

test(`a cache applies a whole transaction at once`, async (t) => {
  const { client, write } = await stage(t);
  const { state, seen } = await observe(client);
  for (const n of [1, 2]) {
    await write(n);
    await sleep(200);
    assert.equal(state(), `${n},${n}`);
  }
  assert.deepEqual([...seen], ["1,1", "2,2"]);
});

/**
 * Lets the stream through up to the end of its next put.
 * @returns a function that repairs and resets the connections
 */
function stallInChange({ faults, servers }) {
  faults.edit = (text) => {
    if (!text.includes("event: put")) return text;
    faults.edit = () => "";
    return text.slice(0, text.indexOf("\n\n") + 2);
  };
  return ({ isListening }) => {
    faults.edit = (text) => text;
    servers[0].isListening = isListening;
    servers[0].resetConnections();
  };
}

for (const isListening of [true, false])
  test(`a cache whose stream breaks inside a transaction keeps its state until it has ${isListening ? "resumed" : "failed over"}`, async (t) => {
    const staged = await stage(t);
    const { state, seen } = await observe(staged.client);
    const reset = stallInChange(staged);
    await staged.write(1);
    await sleep(1_000);
    assert.equal(state(), "0,0");
    reset({ isListening });
    await until("the cache has changed", () => seen.size > 0);
    assert.deepEqual([...seen], ["1,1"]);
  });

test("a cache is whole if a transaction falls between the pages of its first load, or of a reload", async (t) => {
  const { cluster, client, faults, write } = await stage(t);
  cluster.limits.pageBytesMax = 5;
  let n = 0;
  faults.beforePage = () => write(++n).then(() => sleep(200));
  const { state, seen } = await observe(client);
  assert.equal(state(), "1,1");
  await cluster.process(1).store.transact((tx) => tx.append(null));
  await until("the cache has reloaded", () => seen.size > 0);
  assert.deepEqual([...seen], ["2,2"]);
});

test("a gap discards an incomplete batch, and no position is inside one", async (t) => {
  const staged = await stage(t);
  const positions = [];
  const events = staged.client.watchBatches({
    prefix: "a/",
    onPosition: (position) => positions.push(position),
  });
  const first = events.next();
  await sleep(500);
  const reset = stallInChange(staged);
  await staged.write(1);
  await sleep(500);
  reset({ isListening: false });
  assert.equal((await first).value.event, "gap");
  await staged.write(2);
  assert.deepEqual(
    (await events.next()).value.data.map(({ data }) => data.value),
    ["2", "2"],
  );
  assert.match(positions.join(), /^[^/]+$/);
});
