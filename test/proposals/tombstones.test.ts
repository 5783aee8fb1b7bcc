/**
 * Pruning: what is dropped, when, and the responses afterwards. PROPOSAL step 57, spec/KEYS.md
 * "Idempotency keys".
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Store } from "../../proposals/ports.ts";
import { BUCKET_MS } from "../../protocol/conflict.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { removeMember } from "../../protocol/members.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

function kept(cluster: MemoryCluster, datacenter: number, prefix: string): string[] {
  return [...cluster.datacenter(datacenter).disk.records.keys()].filter((name) =>
    name.startsWith(prefix),
  );
}

const add = (key: string): Command => ({ kind: "add", key: key as Key, delta: 1n });

describe("instances", () => {
  test("are dropped with their index entries once every member has executed them, and not while one is unreachable", async (t) => {
    const cluster = await formed(t, {
      limits: { keepDecidedMs: 400, pruneEveryMs: 100, prunePage: 4, pruneGapMax: 64 },
    });
    cluster.isolate(3);
    for (let i = 0; i < 30; i++) await cluster.propose(1 + (i % 2), set(`k${i % 10}`, `${i}`));
    await virtualClock.sleep(1_500);
    assert.ok(kept(cluster, 1, "i:").length >= 30, "datacenter 3 has yet to receive them");
    await cluster.process(1).kill();
    await cluster.start(1);
    cluster.heal();
    await until("all is dropped everywhere", () =>
      [1, 2, 3].every((datacenter) => kept(cluster, datacenter, "i:").length < 4),
    );
    await until("their index too", () =>
      [1, 2, 3].every((datacenter) => kept(cluster, datacenter, "x:k").length < 4),
    );
    for (let i = 0; i < 10; i++) assert.equal(await cluster.read(3, `k${i}`), `${20 + i}`);
    await cluster.propose(2, set("k0", "after"));
    assert.equal(await cluster.read(1, "k0"), "after");
    for (const datacenter of [1, 2, 3]) assert.deepEqual(cluster.process(datacenter).fatal, []);
  });
});

describe("index entries", () => {
  test("are pruned as soon as every member has executed their instances; the records stay for later requests", async (t) => {
    const cluster = await formed(t);
    for (let i = 0; i < 30; i++) await cluster.propose(1 + (i % 3), set(`k${i}`, `${i}`));
    await until("all is dropped everywhere", () =>
      [1, 2, 3].every((datacenter) => kept(cluster, datacenter, "x:k").length === 0),
    );
    for (const datacenter of [1, 2, 3]) assert.ok(kept(cluster, datacenter, "i:").length >= 30);
    for (const datacenter of [1, 2, 3]) assert.deepEqual(cluster.process(datacenter).fatal, []);
  });
});

describe("a voter that was removed", () => {
  test("does not hold back pruning", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(3, set("k", "before"));
    await cluster.replica(1).changeVoters([1, 2] as never, { timeoutMs: 10_000 });
    await cluster.replica(1).changeMembers((members) => {
      const removal = removeMember(members, 3 as never);
      assert.ok(removal.kind === "ok");
      return removal.members;
    }, 5_000);
    await cluster.process(3).kill();
    for (let i = 0; i < 30; i++) await cluster.propose(1 + (i % 2), set(`k${i}`, `${i}`));
    await until("all is dropped", () =>
      [1, 2].every((datacenter) => kept(cluster, datacenter, "x:k").length === 0),
    );
    assert.deepEqual(
      cluster
        .replica(1)
        .report()
        .peers.map(({ id }) => id),
      [2],
    );
    // Were it to vote again, what it has yet to execute would count.
    assert.equal(
      await codeOf(cluster.replica(1).changeVoters([1, 2, 3] as never, { timeoutMs: 5_000 })),
      "badRequest",
    );
  });

  test("is not made a voter by a change that was already waiting for it", async (t) => {
    const cluster = await formed(t, { datacenters: 4, voters: 3 });
    const learner = await cluster.join(4);
    // The next voters are waited for twice as long.
    Object.assign(cluster.limits, {
      suspectMs: 5_000,
      storeUnreachableMs: 5_000,
      hedgeBypassMs: 5_000,
    });
    for (const datacenter of [3, 4]) cluster.isolate(datacenter);
    const pending = codeOf(
      cluster.replica(1).changeVoters([1, 2, 3, 4] as never, { timeoutMs: 20_000 }),
    );
    await cluster.replica(1).changeMembers((members) => {
      const changed = removeMember(members, learner);
      assert.equal(changed.kind, "ok");
      return changed.kind === "ok" ? changed.members : null;
    }, 5_000);
    cluster.heal();
    assert.equal(await pending, "badRequest");
    assert.deepEqual(cluster.replica(1).report().voters, [1, 2, 3]);
  });
});

describe("idempotency keys", () => {
  const once = (cluster: MemoryCluster, datacenter: number, idempotencyKey: string) =>
    cluster.replica(datacenter).propose({ commands: [add("n")], idempotencyKey, timeoutMs: 5_000 });

  test("count for 24 hours, and are pruned soon after", async (t) => {
    let hours = 0;
    const cluster = await formed(t, {
      wallMs: () => virtualClock.wallMs() + hours * BUCKET_MS,
      limits: { bucketsEveryMs: 30, pruneEveryMs: 50, pageEntriesMax: 4, ...backlogLimits(4) },
    });
    for (let i = 0; i < 10; i++) await once(cluster, 1, `key ${i}`);
    await until(
      "datacenter 2 has their idempotency records",
      () => kept(cluster, 2, "r:").length === 10,
    );
    hours = 24;
    await virtualClock.sleep(1_000);
    await once(cluster, 2, "key 0");
    assert.equal(await cluster.read(1, "n"), "10");
    hours = 28;
    await until(
      "the idempotency records are gone",
      () => [1, 2, 3].every((datacenter) => kept(cluster, datacenter, "r:").length === 0),
      20_000,
    );
    await once(cluster, 3, "key 0");
    assert.equal(await cluster.read(1, "n"), "11");
    for (const datacenter of [1, 2, 3]) assert.deepEqual(cluster.process(datacenter).fatal, []);
  });

  test("are read few at a time: each may hold results of megabytes", async (t) => {
    let hours = 0;
    const cluster = await formed(t, {
      wallMs: () => virtualClock.wallMs() + hours * BUCKET_MS,
      limits: { bucketsEveryMs: 30, pruneEveryMs: 50 },
    });
    for (let i = 0; i < 60; i++) await once(cluster, 1, `key ${i}`);
    let most = 0;
    const counting = (store: Store): Store => ({
      ...store,
      readCached(kind, ids) {
        if (kind === "idempotency") most = Math.max(most, ids.length);
        return store.readCached(kind, ids);
      },
    });
    await cluster.process(2).kill();
    await cluster.start(2, { store: counting });
    hours = 28;
    await until(
      "the idempotency records are gone",
      () => kept(cluster, 2, "r:").length === 0,
      20_000,
    );
    assert.ok(most > 0 && most <= defaultLimits.catchUpBatch, `${most} at once`);
  });

  test("are pruned too while the first voter is reachable and may propose nothing", async (t) => {
    let hours = 0;
    const cluster = await formed(t, {
      wallMs: () => virtualClock.wallMs() + hours * BUCKET_MS,
      limits: { bucketsEveryMs: 30, pruneEveryMs: 50 },
    });
    await once(cluster, 1, "key");
    cluster.replica(1).setUnsafeStore("its Redis forgets");
    hours = 28;
    const recordsAreGone = async () => {
      // It stays reachable all the while, because it acknowledges commits.
      await cluster.propose(2, set("k", "v"));
      return kept(cluster, 2, "r:").length === 0;
    };
    await until("the idempotency records are gone", recordsAreGone, 20_000);
  });
});
