/**
 * The release step `old-clients`: the client of the previous release uses keys, TTLs, locks,
 * watches and caches on a cluster of this build. This build's client takes the other part of each
 * scenario, at another datacenter. The clients for Python and Go run in the drivers of that
 * release, beside this build's drivers in all languages.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import * as today from "../../../epoxy-client/src/client.ts";
import { defaultFormats } from "../../../protocol/format.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { buildDrivers, languages } from "../../faults/clients/driver.ts";
import { startCluster } from "../../support/cluster.ts";
import { createTurns } from "../../support/turns.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { ofClient, ofDriver, takeTurn } from "./contenders.ts";
import { builtAt, clientOf, releases } from "./releases.ts";

/** The commit on the command line, or else the previous release. */
const release = process.argv[2] ?? releases.at(-1);
const until = (what, isMet) => eventually(what, hangTimeoutMs, isMet);
const valueAt = async (client, key) => (await client.get(key))?.value ?? null;

const scenarios = {
  async keys({ old, current, prefix, library }) {
    const key = `${prefix}key`;
    const counter = `${prefix}counter`;
    const { version } = await old.put(key, "one", { ifAbsent: true });
    assert.equal(await valueAt(current, key), "one");
    await current.put(key, "two");
    await assert.rejects(
      old.put(key, "lost", { ifVersion: version }),
      (error) => error instanceof library.NothingHappened,
    );
    assert.equal(await valueAt(old, key), "two");
    await old.checkAndSet(key, { expectOneOf: ["two"] }, new Uint8Array([0xff, 0]));
    assert.deepEqual(await valueAt(current, key), { base64: "/wA=" });
    for (const _attempt of [1, 2]) await old.add(counter, 5, { idempotencyKey: `${prefix}once` });
    assert.equal(await valueAt(current, counter), "5");
    await old.delete(key);
    assert.equal(await valueAt(current, key), null);
    const listed = (await old.list({ prefix })).entries.map((entry) => entry.key);
    assert.deepEqual(listed, [counter]);
    const reservations = await Promise.all(
      [old, current].map((client, nth) => client.reserve(`${prefix}name`, `${nth}`)),
    );
    assert.equal(reservations.filter(({ isMine }) => isMine).length, 1);
  },
  async watches({ old, current, prefix }) {
    const seen = [];
    for await (const { event, data } of old.watch({ prefix, gapFirst: true })) {
      seen.push(
        event === "gap" ? event : `${event} ${data.key.slice(prefix.length)} ${data.value ?? ""}`,
      );
      if (event === "delete") break;
      if (event !== "gap") continue;
      await current.put(`${prefix}a`, "1");
      await current.put(`outside/${prefix}`, "1");
      await current.put(`${prefix}a`, "2", { ttlMs: 60_000 });
      await current.delete(`${prefix}a`);
    }
    assert.deepEqual(seen, ["gap", "put a 1", "put a 2", "delete a "]);
  },
  async leases({ old, current, prefix }) {
    const lease = await old.lease({ ttlMs: 60_000 });
    await old.put(`${prefix}key`, "leased", { lease });
    assert.equal((await current.get(`${prefix}key`)).lease, lease.id);
    assert.equal(await old.renewLease(lease.id), true);
    await lease.revoke();
    assert.equal(await valueAt(current, `${prefix}key`), null);
    assert.equal(await old.renewLease(lease.id), false);
  },
  async TTLs({ old, current, prefix }) {
    const short = `${prefix}short`;
    const replaced = `${prefix}replaced`;
    await old.put(replaced, "one", { ttlMs: 600_000 });
    await current.put(replaced, "two", { ttlMs: 600_000 });
    await old.put(replaced, "three", { ttlMs: 600_000 });
    await old.put(short, "soon gone", { ttlMs: 2_000 });
    await until("the key expires", async () => (await valueAt(old, short)) === null);
    assert.equal(await valueAt(current, replaced), "three");
    assert.ok((await current.get(replaced)).lease);
  },
  async locks({ old, current, prefix }) {
    const tokens = [];
    const increment = async (client, token) => {
      tokens.push(token);
      await client.put(`${prefix}count`, `${Number(await valueAt(client, `${prefix}count`)) + 1}`);
    };
    const turns = [old, current, old, current, old, current];
    await Promise.all(
      turns.map((client) =>
        client.lock(`${prefix}lock`, {}, ({ token }) => increment(client, token)),
      ),
    );
    assert.equal(await valueAt(old, `${prefix}count`), `${turns.length}`);
    const ascending = [...new Set(tokens)].sort((a, b) => a - b);
    assert.deepEqual(tokens, ascending);
    await current.lock(`${prefix}lock`, {}, () =>
      assert.rejects(
        old.lock(`${prefix}lock`, { waitMs: 0 }, () => {}),
        { code: "held" },
      ),
    );
  },
  async "ordered locks"({ old, current, prefix }) {
    const turns = createTurns(`${prefix}lock`);
    const waiters = [];
    // The old clients have a queue of their own, and the order holds within each queue.
    const clients = [current, old, old, current, current, old];
    const nameOf = (client, nth) => `${client === old ? "old" : "new"} ${nth}`;
    await takeTurn(turns, ofClient("first", old), { ordered: true }, async () => {
      for (const [nth, client] of clients.entries()) {
        const contender = ofClient(nameOf(client, nth), client);
        waiters.push(takeTurn(turns, contender, { ordered: true }, () => sleep(20)));
        await until(
          `waiter ${nth} is in the queue`,
          async () => (await old.lockStatus(turns.name)).waiters.length > nth,
        );
      }
    });
    await Promise.all(waiters);
    const served = turns.served.map(({ who }) => who);
    for (const build of ["old", "new"]) {
      const isOfBuild = (name) => name.startsWith(build);
      assert.deepEqual(served.filter(isOfBuild), clients.map(nameOf).filter(isOfBuild));
    }
  },
  async "lists that name no read mode"({ old, current, prefix }) {
    for (let written = 1; written <= 20; written++) {
      await current.put(`${prefix}${written}`, "1");
      assert.equal((await old.list({ prefix })).entries.length, written);
    }
  },
  async caches({ old, current, prefix }) {
    await current.put(`${prefix}a`, "1");
    const cache = await old.cache(prefix);
    assert.equal(cache.get(`${prefix}a`).value, "1");
    await current.propose([
      { kind: "set", key: `${prefix}b`, value: "2" },
      { kind: "delete", key: `${prefix}a` },
    ]);
    await until(
      "the cache has both changes",
      () => cache.get(`${prefix}a`) === null && cache.get(`${prefix}b`)?.value === "2",
    );
    await until("the cache knows its age", () => cache.ageMs() < 5_000);
    cache.end();
  },
};

/** `old` is a driver, and `others` are today's drivers. */
const driverScenarios = {
  async keys({ old, others: [current], key }) {
    const { version } = await old.call({ op: "put", key, value: "\xff\0" });
    const read = await current.call({ op: "get", key });
    assert.deepEqual([read.value, read.version], ["\xff\0", version]);
    await current.call({ op: "put", key, value: "1" });
    for (const [request, ok] of [
      [{ op: "cas", expect: "0", value: "lost" }, false],
      [{ op: "cas", expect: "1", value: "2" }, true],
      [{ op: "add", delta: 5 }, true],
      [{ op: "txn", value: "lost" }, false],
      [{ op: "reserve", value: "lost" }, false],
    ])
      assert.equal((await old.call({ ...request, key })).ok, ok, request.op);
    const { entries } = await old.call({ op: "list", key, read: "linearizable" });
    assert.deepEqual(entries, [{ key, value: "7", version: version + 3 }]);
    await old.call({ op: "delete", key });
    assert.equal((await current.call({ op: "get", key })).value, null);
  },
  async TTLs({ old, others: [current], key }) {
    await old.call({ op: "put", key: `${key}long`, value: "kept", ttlMs: 600_000 });
    await old.call({ op: "put", key, value: "soon gone", ttlMs: 2_000 });
    await until("the key expires", async () => (await old.call({ op: "get", key })).value === null);
    assert.equal((await current.call({ op: "get", key: `${key}long` })).value, "kept");
  },
  async watches({ old, others: [current], key }) {
    const watch = await old.call({ op: "watch", key });
    await until("the watch has begun", () => watch.events.length > 0);
    await current.call({ op: "put", key: `outside/${key}`, value: "0" });
    await current.call({ op: "put", key, value: "1", ttlMs: 60_000 });
    await current.call({ op: "delete", key });
    await until("the watch has the delete", () => watch.events.at(-1).event === "delete");
    const seen = watch.events.map(({ event, value }) => value ?? event);
    assert.deepEqual(seen, ["gap", "1", "delete"]);
    await watch.release();
  },
  locks: (setting) => compete(setting, false),
  "ordered locks": (setting) => compete(setting, true),
};

async function compete({ old, others, key }, ordered) {
  const tokens = [];
  let holders = 0;
  const takeTurns = async (driver) => {
    for (let turn = 0; turn < 10; turn++) {
      const held = await driver.call({ op: "lock", key, ordered });
      assert.equal(++holders, 1);
      assert.ok(held.token > (tokens.at(-1) ?? 0));
      tokens.push(held.token);
      await assert.rejects(old.call({ op: "lock", key, waitMs: 0 }), { code: "held" });
      assert.ok(await held.isValid());
      holders--;
      await held.release();
    }
  };
  await Promise.all([old, ...others].map(takeTurns));
}

/**
 * All contenders loop on one name, until each of `fair` has had some turns. The others may starve
 * meanwhile, but must be served once the loops end.
 */
async function saturate(client, name, contenders, fair) {
  const turns = createTurns(name);
  const counts = new Map(contenders.map((each) => [each, 0]));
  let isOver = false;
  const loops = Promise.all(
    contenders.map(async (each) => {
      for (; !isOver; counts.set(each, counts.get(each) + 1))
        await takeTurn(turns, each, each.kind, () => sleep(10));
    }),
  );
  const hasTurns = () => fair.every((each) => counts.get(each) >= 3);
  await Promise.race([loops, until("the queue is served", hasTurns)]).finally(() => {
    isOver = true;
  });
  await loops;
  await until(
    "the lock leaves no key",
    async () => (await client.list({ prefix: name })).entries.length === 0,
  );
}

/** Each contender with and without `ordered`. */
const inBothKinds = (contenders, options = {}) =>
  contenders.flatMap((each) =>
    [false, true].map((ordered) => ({ ...each, kind: { ordered, ...options } })),
  );

/** `old` and `current` have a contender for each language, of which TypeScript is the first. */
const saturatedScenarios = {
  "old clients alone"({ client, name, old }) {
    const contenders = inBothKinds(old);
    // Only these wait in the servers' queue.
    const fair = contenders.slice(2).filter(({ kind }) => kind.ordered);
    return saturate(client, name, contenders, fair);
  },
  "old and new clients"({ client, name, old, current }) {
    const fair = inBothKinds(current);
    return saturate(client, name, [...inBothKinds(old), ...fair], fair);
  },
  "old and new semaphores"({ client, name, old: [typescript], current }) {
    const fair = inBothKinds(current, { limit: 2 });
    return saturate(client, name, [...inBothKinds([typescript], { limit: 2 }), ...fair], fair);
  },
  "old locks and new semaphores"({ client, name, old, current }) {
    const fair = inBothKinds(current, { limit: 2 });
    return saturate(client, name, [...inBothKinds(old), ...fair], fair);
  },
  "old semaphores and new locks"({ client, name, old: [typescript], current }) {
    const fair = inBothKinds(current);
    return saturate(client, name, [...inBothKinds([typescript], { limit: 2 }), ...fair], fair);
  },
};

test("the clients of the previous release", async (t) => {
  const checkout = builtAt(release);
  const library = await import(clientOf(checkout));
  const cluster = await startCluster();
  const current = today.createClient({ endpoints: [cluster.api(2).url] });
  t.after(() => current.close().finally(() => cluster.end()));
  assert.equal((await current.cluster()).format, defaultFormats.newest);
  let count = 0;
  const old = library.createClient({ endpoints: [cluster.api(1).url] });
  for (const [name, run] of Object.entries(scenarios)) {
    await t.test(name, () => run({ old, current, library, prefix: `${name}/` }));
    count++;
  }
  await old.close();
  const startToday = await buildDrivers();
  const others = languages.map((language, nth) =>
    startToday(t, language, { endpoints: [cluster.api(2 + (nth % 2)).url] }),
  );
  const start = await buildDrivers(checkout);
  const released = languages.map((each) => start(t, each, { endpoints: [cluster.api(1).url] }));
  for (const old of released.slice(1)) {
    const { language } = old;
    for (const [name, run] of Object.entries(driverScenarios)) {
      const key = `${language}/${name}/`;
      await t.test(`${language}: ${name}`, () => run({ old, others, key }));
      count++;
    }
  }
  for (const [name, run] of Object.entries(saturatedScenarios)) {
    await t.test(`a saturated lock: ${name}`, { timeout: 3 * hangTimeoutMs }, () =>
      run({
        client: current,
        name: `saturated/${name}/`,
        old: released.map((driver) => ofDriver("old", driver)),
        current: others.map((driver) => ofDriver("new", driver)),
      }),
    );
    count++;
  }
  reportCounts({ scenarios: count });
});
