/**
 * The release step `old-clients`: the client of each earlier release uses keys, TTLs, locks,
 * watches and caches on a cluster of this build, in its newest format. Today's client takes the
 * other part of each scenario, at another datacenter. A release runs those that it has calls for.
 * Today's client also runs all scenarios on clusters of the last two releases.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import * as today from "../../../epoxy-client/src/client.ts";
import { defaultFormats } from "../../../protocol/format.ts";
import { reportCounts } from "../../../scripts/counts.mjs";
import { startCluster } from "../../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { builtAt, clientOf, releases } from "./releases.ts";

const until = (what, isMet) => eventually(what, hangTimeoutMs, isMet);
const valueAt = async (client, key) => (await client.get(key))?.value ?? null;

/** `since` is the first release with the calls of a scenario. */
const scenarios = {
  keys: {
    since: "45021fa",
    async run({ old, current, prefix, library }) {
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
  },
  watches: {
    since: "45021fa",
    async run({ old, current, prefix }) {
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
  },
  leases: {
    since: "c018463",
    async run({ old, current, prefix }) {
      const lease = await old.lease({ ttlMs: 60_000 });
      await old.put(`${prefix}key`, "leased", { lease });
      assert.equal((await current.get(`${prefix}key`)).lease, lease.id);
      assert.equal(await old.renewLease(lease.id), true);
      await lease.end();
      assert.equal(await valueAt(current, `${prefix}key`), null);
      assert.equal(await old.renewLease(lease.id), false);
    },
  },
  TTLs: {
    since: "35da3269",
    async run({ old, current, prefix }) {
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
  },
  locks: {
    since: "c018463",
    async run({ old, current, prefix }) {
      const tokens = [];
      const increment = async (client, token) => {
        tokens.push(token);
        await client.put(
          `${prefix}count`,
          `${Number(await valueAt(client, `${prefix}count`)) + 1}`,
        );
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
  },
  caches: {
    since: "c018463",
    async run({ old, current, prefix }) {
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
  },
};

test("the clients of earlier releases", async (t) => {
  const libraries = await Promise.all(releases.map((commit) => import(clientOf(builtAt(commit)))));
  const cluster = await startCluster();
  const current = today.createClient({ endpoints: [cluster.api(2).url] });
  t.after(() => current.close().finally(() => cluster.end()));
  assert.equal((await current.cluster()).format, defaultFormats.newest);
  let count = 0;
  for (const [nth, library] of libraries.entries()) {
    const old = library.createClient({ endpoints: [cluster.api(1).url] });
    for (const [name, { since, run }] of Object.entries(scenarios)) {
      if (releases.indexOf(since) > nth) continue;
      await t.test(`${releases[nth]}: ${name}`, () =>
        run({ old, current, library, prefix: `${releases[nth]}/${name}/` }),
      );
      count++;
    }
    await old.close();
  }
  reportCounts({ scenarios: count });
});

for (const commit of releases.slice(-2))
  test(`today's client on the servers of ${commit}`, async (t) => {
    const cluster = await startCluster({ program: join(builtAt(commit), "cli/epoxy.mjs") });
    const [old, current] = [1, 2].map((n) =>
      today.createClient({ endpoints: [cluster.api(n).url] }),
    );
    t.after(() => Promise.all([old.close(), current.close()]).finally(() => cluster.end()));
    for (const [name, { run }] of Object.entries(scenarios))
      await t.test(name, () => run({ old, current, library: today, prefix: `${name}/` }));
  });
