/** Linearizable lists: PROPOSAL 61b. The simulator checks them against every other operation. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { ListInput } from "../../proposals/api.ts";
import { applyWrites } from "../../proposals/core/context.ts";
import { createStop } from "../../proposals/stop.ts";
import { instanceId, instanceName, slotOf } from "../../protocol/ids.ts";
import { blankInstance, putInstance } from "../../protocol/instance.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  codeOf,
  formed,
  type MemoryCluster,
  set,
  textOf,
  until,
} from "../support/virtual-cluster.ts";

const input: ListInput = {
  prefix: "a/",
  after: null,
  limit: 1_000,
  delimiter: "",
  read: "linearizable",
  timeoutMs: 20_000,
};
const listed = async (cluster: MemoryCluster, datacenter: number, more: Partial<ListInput> = {}) =>
  Object.fromEntries(
    (await cluster.replica(datacenter).list({ ...input, ...more })).entries.map((entry) => [
      entry.key,
      textOf(entry),
    ]),
  );
const isQuery = ({ kind }: PeerRequest) =>
  kind.startsWith("readIndex") || kind === "sync" || kind === "downloadInstances";

describe("a linearizable list", () => {
  test("has each write that was acknowledged before, also of keys that are new here", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a/old", "1"));
    assert.deepEqual(await listed(cluster, 3), { "a/old": "1" });
    // Datacenter 3 receives no commit for half a second.
    const late = createStop();
    cluster.intercept(({ to, request }) =>
      to === 3 && request.kind === "commit" && !late.signal.aborted ? 500 : "deliver",
    );
    for (let i = 0; i < 5; i++) {
      await cluster.propose(1 + (i % 2), set(`a/${i}`, `${i}`));
      await cluster.propose(1 + (i % 2), set("a/old", `${i}`));
      const there = await listed(cluster, 3);
      assert.deepEqual([there[`a/${i}`], there["a/old"]], [`${i}`, `${i}`]);
    }
    late.abort();
  });

  test("has writes that this datacenter never received, and that the others have already executed", async (t) => {
    const cluster = await formed(t);
    cluster.intercept(({ to, request }) =>
      to === 3 && (request.kind === "preAccept" || request.kind === "commit") ? "lost" : "deliver",
    );
    await cluster.propose(1, set("a/1", "1"));
    const isOpen = async (datacenter: number) =>
      (await cluster.process(datacenter).store.openInstances(null, 1)).length > 0;
    await until(
      "1 and 2 have only its effect",
      async () => !(await isOpen(1)) && !(await isOpen(2)),
    );
    assert.deepEqual(await listed(cluster, 3), { "a/1": "1" });
  });

  test("waits for an undecided write of its keys, and for no other one", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a/1", "before"));
    await cluster.propose(1, set("b/1", "before"));
    await listed(cluster, 1);
    cluster.intercept(({ request }) =>
      isQuery(request) ? "deliver" : request.kind === "preAccept" ? "replyLost" : "lost",
    );
    const writing = cluster.propose(2, set("b/1", "after"));
    await until(
      "the write is known",
      async () => (await cluster.process(1).store.openInstances(null, 10)).length > 0,
    );
    assert.deepEqual(await listed(cluster, 1), { "a/1": "before" });
    let hasResponded = false;
    const waiting = listed(cluster, 1, { prefix: "b/" }).finally(() => {
      hasResponded = true;
    });
    assert.deepEqual(await listed(cluster, 1), { "a/1": "before" });
    assert.equal(hasResponded, false);
    cluster.intercept(null);
    assert.deepEqual(await waiting, { "b/1": "after" });
    await writing;
  });

  test("does not wait for an unused slot whose recovery was interrupted", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a/1", "1"));
    await cluster.propose(3, set("b/1", "1"));
    const { self, epoch } = cluster.replica(3).report();
    const { instance } = await cluster.propose(3, set("b/1", "2"));
    cluster.intercept(({ from, to, request }) =>
      from !== 3 && to !== 3 && isQuery(request) ? "deliver" : "lost",
    );
    const id = instanceId(self, slotOf(instance) + 1);
    const reply = await cluster.replica(2).handle({
      header: cluster.replica(3).header(2),
      requests: [{ kind: "recover", epoch, id, ballot: { epoch, counter: 1, replica: self } }],
    });
    assert.equal(reply.replies[0].kind, "recoverOk");
    assert.deepEqual(await listed(cluster, 1, { timeoutMs: 500 }), { "a/1": "1" });
  });

  const add: Command = { kind: "add", key: "a/sum" as Key, delta: 1n };

  test("reads a counter again alone, if an add may have come since the ReadIndex request", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a/text", "1"));
    await cluster.propose(2, add);
    const requests: string[] = [];
    cluster.intercept(({ from, request }) => {
      if (from === 1 && request.kind.startsWith("readIndex"))
        requests.push(request.footprints?.join() ?? "all");
      return "deliver";
    });
    assert.deepEqual(await listed(cluster, 1), { "a/sum": "1", "a/text": "1" });
    assert.deepEqual([...new Set(requests)], ["all", "ka/sum"]);
  });

  test("has every add that was acknowledged before", async (t) => {
    const cluster = await formed(t);
    let isOver = false;
    let done = 0;
    const adding = Promise.all(
      [1, 2, 3].map(async (datacenter) => {
        for (; !isOver; done++) await cluster.propose(datacenter, add);
      }),
    );
    for (let i = 0; i < 9; i++) {
      const before = done;
      const sum = Number((await listed(cluster, 1 + (i % 3)))["a/sum"] ?? 0);
      assert.ok(sum >= before && sum <= done + 3, `${before} to ${done + 3}: ${sum}`);
    }
    isOver = true;
    await adding;
  });

  test("does not judge an instance by a write that the store has yet to confirm", async (t) => {
    const cluster = await formed(t);
    const server = cluster.replica(1);
    const { hooks } = cluster.datacenter(1);
    // After these writes the server predicts that new records are absent, so it takes a slot
    // without reading the store.
    for (let i = 0; i < 40; i++, await virtualClock.sleep(150))
      await cluster.propose(1, set(`b/${i}`, "1"));
    await cluster.propose(1, set("a/1", "old"));
    const second = await cluster.start(1, { name: "second server" });
    await until("the second server is ready", () => second.replica.report().problems.length === 0);
    await virtualClock.sleep(1_000);

    // A conflict puts the second server's write on the slow path. It dies after sending Accept, and
    // only datacenter 2 commits (step 24a).
    cluster.intercept(({ from, to, request }) => {
      if (from === 1 && request.kind === "accept") void second.kill();
      return to === 1 && (from === 2 || request.kind === "preAccept") ? "lost" : "deliver";
    });
    await cluster.propose(3, set("a/1", "old"));
    void second.replica
      .propose({ commands: [set("a/1", "new")], idempotencyKey: null, timeoutMs: 1_000 })
      .catch(() => undefined);
    await virtualClock.sleep(40);
    assert.equal(await cluster.read(2, "a/1"), "new");

    // An unrelated write tries the dead server's slot. It is in flight to the store when the
    // voters' replies name that instance.
    cluster.intercept(() => 30);
    hooks.latency = () => virtualClock.sleep(2);
    const listing = server.list(input);
    await virtualClock.sleep(33);
    await cluster.propose(1, set("b/last", "1"));
    assert.deepEqual((await listing).entries.map(textOf), ["new"]);
  });

  test("reads no cached record that the store has yet to confirm", async (t) => {
    const cluster = await formed(t);
    const { store } = cluster.process(1);
    const id = instanceId(1, 1_000);
    const read = async () => (await store.readCached("instance", [instanceName(id)]))[0];
    assert.equal(await read(), null);
    cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(10);
    const record = blankInstance(cluster.replica(1).report().epoch, id);
    const writing = store.transact((tx) => applyWrites(tx, [putInstance(record)]));
    await virtualClock.sleep(1);
    assert.equal(await read(), null);
    await writing;
    assert.equal((await read()).id, id);
  });

  test("needs a quorum, unlike a local one", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a/1", "1"));
    for (const datacenter of [2, 3]) cluster.isolate(datacenter);
    assert.equal(await codeOf(cluster.replica(1).list({ ...input, timeoutMs: 500 })), "noQuorum");
    assert.deepEqual(await listed(cluster, 1, { read: "local" }), { "a/1": "1" });
  });

  test("goes on in the next epoch when the voters change", async (t) => {
    const cluster = await formed(t);
    // On a slower network fewer writes fit into the changes, which saves CPU.
    cluster.intercept(() => 10);
    let isOver = false;
    const changing = (async () => {
      for (const voters of [
        [1, 2],
        [1, 2, 3],
        [1, 2],
      ])
        await cluster.replica(1).changeVoters(voters as never, { timeoutMs: 20_000 });
      isOver = true;
    })();
    for (let i = 0; !isOver; i++) {
      await cluster.propose(2, set("a/1", `${i}`));
      assert.equal((await listed(cluster, 2))["a/1"], `${i}`);
    }
    await changing;
  });
});
