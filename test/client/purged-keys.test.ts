/** Undelete and observers of keys whose tombstones were purged (spec/KEYS.md, "Purged keys"). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { findDeleted, undeleteKey } from "../../admin/bulk/undelete.ts";
import { undeleteAll } from "../../admin/bulk/undelete-all.ts";
import { withInitial } from "../../cli/commands/watch-initial.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { purging } from "./falling-versions.ts";

const folder = { name: "app/", isPrefix: true, read: "linearizable", sinceMs: 0 };
const others = Array.from({ length: 512 }, (_, i) => `app/other-${i}`);
const stored = async (client, key) => (await client.get(key))?.value ?? null;

async function drop(client, keys, value) {
  for (const each of [value, null])
    await client.propose(keys.map((key) => ({ kind: "set", key, value: each })));
}

/** `app/k` is deleted twice, a page of deletions apart. */
async function deletedTwice(t) {
  const stage = await purging(t);
  await drop(stage.client, ["app/k"], "superseded");
  await drop(stage.client, others, "x");
  await drop(stage.client, ["app/k"], "last");
  return stage;
}

function memorySpool() {
  const batches = new Map();
  let count = 0;
  return {
    batches,
    ids: async () => [...batches.keys()],
    async add(batch) {
      batches.set(`${++count}`, batch);
      return `${count}`;
    },
    read: async (id) => batches.get(id) ?? [],
    remove: async (id) => void batches.delete(id),
  };
}

async function undelete(client, { spool = memorySpool(), onProgress, ...selection } = {}) {
  const reasons = {};
  const report = await undeleteAll({
    client,
    selection: { ...folder, ...selection },
    openSpool: () => spool,
    onProgress(progress, skipped) {
      for (const { key, obstacle } of skipped) reasons[key] = obstacle;
      return onProgress?.(progress);
    },
  });
  return { ...report, reasons };
}

async function find(client, selection = {}, bytesMax = undefined) {
  const pages = [];
  for await (const page of findDeleted(client, { ...folder, ...selection }, bytesMax))
    pages.push(page);
  return { ...pages.at(-1), keys: pages.flatMap(({ keys }) => keys) };
}

test("an undelete restores or reports every key since its time, purged ones too", async (t) => {
  const { client, untilPurged } = await purging(t);
  // Its version stays above the floor, so its tombstone is not purged yet.
  for (let i = 0; i < 10; i++) await drop(client, Array(500).fill("app/busy"), "kept");
  await client.put("app/leased", "l", { ttlMs: 3_600_000 });
  await client.delete("app/leased");
  await drop(client, ["app/a", "app/b", "app/named", "app/large"], "kept");
  await client.put("app/large", "x".repeat(10_000));
  await untilPurged("app/named");
  const brief = ({ restored, purged, reasons }) => [restored, purged, reasons];
  const named = { name: "app/named", isPrefix: false, sinceMs: undefined };
  assert.deepEqual(brief(await undelete(client, named)), [1, 0, {}]);
  assert.deepEqual(brief(await undelete(client, { sinceMs: 2 ** 50 })), [0, 0, {}]);
  assert.deepEqual(brief(await undelete(client)), [3, 0, { "app/leased": "lease" }]);
  for (const name of ["a", "b", "busy", "named"])
    assert.equal(await stored(client, `app/${name}`), "kept");
});

test("the route lists purged keys only on request, and an undelete takes the last value", async (t) => {
  const { app, client, untilPurged } = await deletedTwice(t);
  await untilPurged("app/k");
  const first = async (query) => (await app.inject(`/v1/deletions?${query}`)).json().deletions[0];
  assert.equal(await first("key=app/k"), undefined);
  const { value, version } = await first("key=app/k&purged=true");
  assert.deepEqual([value, version], ["last", 0]);
  const { restored, skipped } = await undelete(client);
  assert.deepEqual([restored, skipped, await stored(client, "app/k")], [513, 0, "last"]);
});

test("a purge between two pages of the search revives no superseded value", async (t) => {
  const { client, untilPurged } = await deletedTwice(t);
  const values = [];
  let pages = 0;
  for await (const { keys } of findDeleted(client, folder)) {
    values.push(...keys.filter(({ key }) => key === "app/k").map(({ value }) => value));
    if (pages++ === 0) await untilPurged("app/k");
  }
  assert.deepEqual(values, ["last"]);
});

test("once the names fill their memory, further purged keys are only counted", async (t) => {
  const { client, untilPurged } = await deletedTwice(t);
  await untilPurged("app/k");
  const { keys, purged } = await find(client, {}, 200);
  assert.deepEqual([keys.map(({ value }) => value), purged], [["last"], 512]);
});

for (const [what, reason, value, interfere] of [
  ["written", "changed", "newer", ({ client }) => client.put("app/k", "newer")],
  ["deleted", "changed", null, ({ client }) => drop(client, ["app/k"], "newer")],
  [
    "deleted and purged",
    "purged",
    null,
    ({ client, untilPurged }) => drop(client, ["app/k"], "newer").then(() => untilPurged("app/k")),
  ],
])
  test(`a purged key that is ${what} again after the search is reported, and not restored`, async (t) => {
    const stage = await purging(t);
    await drop(stage.client, ["app/k"], "superseded");
    await stage.untilPurged("app/k");
    let pages = 0;
    const { reasons } = await undelete(stage.client, {
      onProgress: () => pages++ === 0 && interfere(stage),
    });
    assert.deepEqual([reasons, await stored(stage.client, "app/k")], [{ "app/k": reason }, value]);
  });

test("a key that is purged after the search stays in the spool, until the next run restores it", async (t) => {
  const { client, untilPurged } = await deletedTwice(t);
  const spool = memorySpool();
  let isPurged = false;
  const { reasons } = await undelete(client, {
    spool,
    async onProgress({ found }) {
      if (found < 513 || isPurged) return;
      isPurged = true;
      await untilPurged("app/k");
    },
  });
  assert.deepEqual([reasons["app/k"], spool.batches.size], ["purged", 2]);
  const { restored, skipped } = await undelete(client, { spool });
  assert.deepEqual([restored, skipped, spool.batches.size], [513, 0, 0]);
  assert.equal(await stored(client, "app/k"), "last");
});

test("a resumed spool restores no purged key, and keeps the values that the stream has lost", async (t) => {
  const { cluster, client, untilPurged } = await purging(t);
  await drop(client, ["app/k", "app/trimmed"], "spooled");
  await untilPurged("app/k");
  const spool = memorySpool();
  await spool.add((await find(client)).keys);
  const { disk } = cluster.datacenter(1);
  disk.trimmed += disk.changes.splice(0).length;
  await drop(client, ["app/k"], "newer");
  await untilPurged("app/k");
  const { reasons } = await undelete(client, { spool });
  assert.deepEqual(
    [reasons, await stored(client, "app/k"), await stored(client, "app/trimmed")],
    [{ "app/trimmed": "purged" }, "newer", null],
  );
  assert.deepEqual([...spool.batches.keys()], ["1"]);
});

test("a key of an old list is restored only if it was not deleted again", async (t) => {
  const { client, untilPurged } = await purging(t);
  await drop(client, ["app/same", "app/again"], "listed");
  const { keys } = await find(client, { read: "local" });
  await drop(client, ["app/again"], "newer");
  await untilPurged("app/again");
  assert.deepEqual(
    await Promise.all(keys.map(async (key) => [key.key, await undeleteKey(client, key)])),
    [
      ["app/again", "changed"],
      ["app/same", null],
    ],
  );
  assert.equal(await stored(client, "app/again"), null);
});

test("a lagging learner restores the last value, even if the tombstones were listed elsewhere", async (t) => {
  const stage = await purging(t, { hasLearner: true });
  const { cluster, client, untilPurged } = stage;
  await drop(client, ["app/k"], "superseded");
  await untilPurged("app/k");
  await virtualClock.sleep(2_000);
  await cluster.process(2).kill();
  await drop(client, ["app/k"], "last");
  await untilPurged("app/k");
  const learner = await stage.laggingLearner();
  const stale = await find(learner.client, { read: "local" });
  assert.deepEqual([stale.keys[0].value, stale.beganMs], ["superseded", null]);
  // A load balancer gives both datacenters one address.
  const raw = async (path) => ({
    ...(await (path.startsWith("/v1/kv") ? client : learner.client).raw(path)),
    endpoint: "balancer",
  });
  void virtualClock.sleep(300).then(learner.catchUp);
  await undelete({ ...client, raw });
  assert.equal(await stored(client, "app/k"), "last");
});

/** A learner that has missed two leaders of `primary` and the purge of that key. */
async function missedLeaders(t) {
  const stage = await purging(t, { hasLearner: true });
  await stage.cluster.process(2).kill();
  for (const leader of ["paris", "tokyo"]) await drop(stage.client, ["primary"], leader);
  await stage.untilPurged("primary");
  const { url, catchUp } = await stage.laggingLearner();
  const observer = virtualClient(t, { endpoints: [url, stage.url] });
  /** Collects what a follower yields while the learner catches up and `oslo` is elected. */
  async function untilOslo(values) {
    const seen = [];
    for await (const value of values) {
      if (seen.push(value) === 1) {
        catchUp();
        void virtualClock.sleep(5_000).then(() => stage.client.put("primary", "oslo"));
      }
      if (value === "oslo") break;
    }
    return seen;
  }
  return { observer, untilOslo };
}

test("an observer at a returning learner sees no former leader", async (t) => {
  const { observer, untilOslo } = await missedLeaders(t);
  assert.deepEqual(await untilOslo(observer.leader("primary")), [null, "oslo"]);
});

test("a watch with the initial state at a returning learner gets no former value", async (t) => {
  const { observer, untilOslo } = await missedLeaders(t);
  const options = { key: "primary", signal: t.signal };
  async function* values() {
    const events = observer.watch({ ...options, gapFirst: true });
    for await (const { data } of withInitial(events, observer, options)) yield data.value;
  }
  assert.deepEqual(await untilOslo(values()), [null, "oslo"]);
});
