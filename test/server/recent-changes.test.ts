/** Which watchers a change wakes, in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createFilterIndex } from "../../server/routes/watch/key-filters.ts";
import { createRecentChanges } from "../../server/routes/watch/recent-changes.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";

const under = (prefix: string) => ({ prefix, matches: (key) => key.startsWith(prefix) });
const only = (prefix: string) => ({ prefix, matches: (key) => key === prefix });

async function serve(t) {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  const recent = createRecentChanges({ replica, store, clock, limits: cluster.limits });
  let isOver = false;
  t.after(() => {
    isOver = true;
  });
  const loops = [];
  const watch = (filter, position: string) => {
    const watcher = { keys: [], wakes: 0, position };
    const unsubscribe = recent.subscribe(filter);
    const follow = async () => {
      for (; !isOver; watcher.wakes++)
        for (const change of await recent.after(watcher.position, filter)) {
          assert.equal(change.previous, watcher.position);
          watcher.keys.push(...change.events.map(({ key }) => key).filter(filter.matches));
          watcher.position = change.position;
        }
    };
    loops.push(follow().finally(unsubscribe));
    return watcher;
  };
  const end = async () => {
    await clock.sleep(1_000);
    isOver = true;
    await Promise.all(loops);
  };
  return { cluster, store, watch, end };
}

test("the index finds the filters of a key, and none that was deleted", () => {
  const index = createFilterIndex();
  const filters = [under(""), under("a"), only("ab"), under("ab"), only("a"), under("abc")];
  const items = [...filters, under("b"), under("a")].map((filter) => ({ filter }));
  for (const item of items) index.add(item);
  index.delete(items.at(-1));
  assert.deepEqual([...index.matching("ab")], items.slice(0, 4));
});

test("writes neither wake the watchers of other keys nor try their filters", async (t) => {
  const { cluster, store, watch, end } = await serve(t);
  const start = await store.lastChange();
  const sinceMs = clock.monotonicMs();
  const matches = t.mock.fn(() => false);
  const idle = Array.from({ length: 20 }, (_, i) => watch({ prefix: `idle/${i}`, matches }, start));
  const busy = watch(under("busy/"), start);
  for (let n = 0; n < 100; n++) {
    await cluster.propose(1, set(`busy/${n}`, "v"));
    await clock.sleep(5);
  }
  await end();
  assert.deepEqual([busy.keys.length, matches.mock.callCount()], [100, 0]);
  for (const { wakes, position } of idle) {
    assert.ok(wakes <= (clock.monotonicMs() - sinceMs) / 240, `${wakes} times`);
    assert.equal(position, busy.position);
  }
});

test("watchers that start anywhere get each change of two servers once, in the stream's order", async (t) => {
  const { cluster, store, watch, end } = await serve(t);
  const other = await cluster.start(1, { name: "second server" });
  await clock.sleep(3_000);
  const replicas = [cluster.replica(1), other.replica];
  const [positions, watchers] = [[], []];
  for (let n = 0; n < 120; n++) {
    positions.push(await store.lastChange());
    const [filter, from] = [
      under(n % 11 === 0 ? "" : `${n % 7}/`),
      positions[((n * n) % 101) % (n + 1)],
    ];
    watchers.push({ filter, from, got: watch(filter, from) });
    const commands = [set(`${n % 5}/${n}`, "v")];
    await replicas[n % 3 === 0 ? 1 : 0].propose({
      commands,
      idempotencyKey: null,
      timeoutMs: 10_000,
    });
    await clock.sleep(n % 13);
  }
  await end();
  for (const { filter, from, got } of watchers) {
    const { changes } = await store.changes(from, 1_000);
    const writes = changes.flatMap(({ change }) => change.writes);
    const keys = writes.filter(({ kind }) => kind === "value").map(({ id }) => id);
    assert.deepEqual(got.keys, keys.filter(filter.matches), `${filter.prefix} from ${from}`);
  }
});

test("a server that closes wakes its idle watchers, and stops polling", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  const changes = t.mock.fn(store.changes);
  const deps = { replica, store: { ...store, changes }, clock, limits: cluster.limits };
  const recent = createRecentChanges(deps);
  const waiting = recent.after(await store.lastChange(), under("idle/"));
  await clock.sleep(10);
  const [closedMs, polls] = [clock.monotonicMs(), changes.mock.callCount()];
  recent.wakeAll();
  assert.deepEqual([await waiting, clock.monotonicMs()], [[], closedMs]);
  await clock.sleep(1_000);
  assert.equal(changes.mock.callCount(), polls + 1);
});
