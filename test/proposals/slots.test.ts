/** PROPOSAL 9a: a slot is taken in the transaction that uses it. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { instanceId, instanceName, slotOf } from "../../protocol/ids.ts";
import type { ReplicaId, Slot } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

const one = 1 as ReplicaId;

describe("slots", () => {
  test("a single client waits for one write before its pre-accept is sent", async (t) => {
    const cluster = await formed(t);
    await cluster.process(1).stop();
    let writes = 0;
    let isProposing = false;
    await cluster.start(1, {
      store: (store) => ({
        ...store,
        async transact(step) {
          const kinds = new Set();
          const put = (tx, write) => kinds.add(write.kind) && tx.put(write);
          const result = await store.transact((tx) =>
            step({ ...tx, put: (write) => put(tx, write) }),
          );
          // The loops write other records.
          if (isProposing && (kinds.has("instance") || kinds.has("slots"))) writes++;
          return result;
        },
      }),
    });
    await until("datacenter 1 serves", () => cluster.replica(1).report().problems.length === 0);
    await cluster.propose(1, set("a", "0"));
    // Its PreAccept to the slower voter is still in flight.
    await virtualClock.sleep(10);
    let before: number | null = null;
    cluster.intercept(({ request }) => {
      if (request.kind === "preAccept") before ??= writes;
      return "deliver";
    });
    isProposing = true;
    await cluster.propose(1, set("a", "1"));
    assert.equal(before, 1);
  });

  test("two processes of one replica never use one slot", async (t) => {
    const cluster = await formed(t);
    await cluster.start(1);
    await until("both serve", () =>
      cluster
        .datacenter(1)
        .processes.every(({ replica }) => replica.report().problems.length === 0),
    );
    const proposals = [0, 1, 2, 3, 4, 5].flatMap((round) =>
      cluster.datacenter(1).processes.map(async ({ replica }, i) => {
        const used = [];
        for (let k = 0; k < 10; k++) {
          const commands = [set(`${round}.${i}.${k}`, "v")];
          used.push(
            (await replica.propose({ commands, idempotencyKey: null, timeoutMs: 10_000 })).instance,
          );
        }
        return used;
      }),
    );
    // Requests of one process share instances. No instance has requests of both.
    const used = await Promise.all(proposals);
    const [first = new Set(), second = new Set()] = [0, 1].map(
      (i) => new Set(used.filter((_, at) => at % 2 === i).flat()),
    );
    assert.deepEqual([...first].filter((id) => second.has(id)).map(String), []);
    for (let round = 0; round < 6; round++)
      assert.notEqual(await cluster.read(2, `${round}.1.9`), null);
  });

  test("a slot that the others decided as Nop before it was used is skipped", async (t) => {
    const cluster = await formed(t);
    const { instance } = await cluster.propose(1, set("a", "0"));
    const next = instanceId(one, (slotOf(instance) + 1) as Slot);
    assert.equal((await cluster.replica(2).recover(next, 5_000)).value, "nop", instanceName(next));
    const after = await cluster.propose(1, set("a", "1"));
    assert.ok(slotOf(after.instance) > slotOf(next), instanceName(after.instance));
    assert.equal(await cluster.read(3, "a"), "1");
  });

  test("a batch that is split by contended keys takes one block, not one for each part", async (t) => {
    const cluster = await formed(t);
    const write = async (key: string) => slotOf((await cluster.propose(1, set(key, "v"))).instance);
    cluster.intercept(({ request }) => (request.kind === "preAccept" ? 100 : "deliver"));
    // These make the process busy. Their instances stay undecided, so their keys are contended.
    const keys = Array.from({ length: 100 }, (_, i) => `k${i}`);
    const writes = [];
    for (let i = 0; i < keys.length; i += 10) {
      writes.push(...keys.slice(i, i + 10).map(write));
      await virtualClock.sleep(8);
    }
    const used = new Set(await Promise.all([...writes, ...keys.map(write)]));
    assert.ok(used.size > keys.length, `${used.size} instances`);
    const unused = Math.max(...used) - Math.min(...used) + 1 - used.size;
    assert.ok(unused <= 10, `${unused} unused slots among ${used.size} instances`);
  });
});
