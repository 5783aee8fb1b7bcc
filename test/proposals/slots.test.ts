/** PROPOSAL 9a: a slot is taken in the transaction that uses it. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, instanceName, slotOf } from "../../protocol/ids.ts";
import type { ReplicaId, Slot } from "../../protocol/types.ts";
import { skipSlots } from "../support/unused-slots.ts";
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

  test("a busy process leaves no slot unused", async (t) => {
    const cluster = await formed(t);
    const used = await burst(cluster);
    assert.ok(used.size > 100, `${used.size} instances`);
    assert.equal(await nextSlotAt(cluster, 1), Math.min(...used) + used.size);
  });

  test("a voter that restarts after a busy one is ready only with the writes that it missed", async (t) => {
    const cluster = await formed(t);
    const isReady = (at) => cluster.replica(at).report().problems.length === 0;
    await burst(cluster);
    await cluster.process(1).stop();
    await cluster.start(1);
    await until("the first voter is ready", () => isReady(1));
    await cluster.process(2).stop();
    for (let i = 0; i < 10; i++) await cluster.propose(1, set(`missed/${i}`, "v"));
    // The owner gives up sending the commits to a peer that is down.
    await virtualClock.sleep(3_000);
    await cluster.start(2);
    await until("the second voter is ready", () => isReady(2));
    for (let i = 0; i < 10; i++) assert.equal(await cluster.local(2, `missed/${i}`), "v");
  });

  test("the unused slots that an earlier release left are recovered", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("below", "v"));
    await skipSlots(cluster, 1, 255);
    const { instance } = await cluster.propose(1, set("above", "v"));
    await until(
      "the executed prefix has passed the gap",
      async () => {
        const [{ executed }] = await cluster.process(2).store.read("progress", [""]);
        return frontierSlot(executed, one) >= slotOf(instance);
      },
      60_000,
    );
  });
});

/** Writes 2,000 times a second at the first datacenter, and returns the slots of the writes. */
async function burst(cluster) {
  cluster.intercept(() => 70);
  const writes = [];
  for (let i = 0; i < 420; i++) {
    writes.push(cluster.propose(1, set(`k/${i}`, "v")));
    await virtualClock.sleep(0.5);
  }
  return new Set((await Promise.all(writes)).map(({ instance }) => slotOf(instance)));
}

async function nextSlotAt(cluster, at) {
  const [{ next }] = await cluster.process(at).store.read("slots", [""]);
  return next;
}
