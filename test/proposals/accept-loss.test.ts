/** An accepted loss destroys no last copy, and leaves no reader with other data (INTEGRITY 7). */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { describe, test } from "node:test";
import { createMemoryDisk } from "../../store/memory.ts";
import { consulCluster } from "../consul/virtual-gateways.ts";
import { virtualClient } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, createMemoryCluster, formed, set, textOf } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";
import { isMarked, LOST } from "./damage-suite.ts";

const { sleep } = virtualClock;
const CHECKED_ALL = { unreachableLearners: [] };

async function lose(cluster, keys: string[], datacenters = [1, 2, 3]): Promise<void> {
  await sleep(1_000);
  for (const at of datacenters)
    for (const key of keys) cluster.datacenter(at).disk.records.delete(`v:${key}`);
  for (const at of datacenters) await codeOf(cluster.local(at, keys[0]));
  assert.ok(datacenters.map(cluster.replica).every(isMarked));
  await sleep(100);
}

function serverAt(t, cluster, at: number) {
  const { replica, store } = cluster.process(at);
  return virtualServer(t, { replica, store });
}

const incompleteBackup = async ({ app }) => app.inject("/v1/backup?incomplete=true");

async function restored(t, backup: Buffer) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "backup", read: () => Readable.from([backup]) });
  await cluster.begin();
  return virtualClient(t, { endpoints: [(await serverAt(t, cluster, 1)).url] });
}

for (const voters of [[1], [1, 2, 3]])
  describe(`a learner beside ${voters.length} marked voters`, () => {
    const learner = voters.length + 1;
    async function damaged(t) {
      const cluster = await formed(t, { datacenters: learner + 1, voters: voters.length });
      await cluster.join(learner);
      for (const key of ["name", "other"]) await cluster.propose(1, set(key, "first owner"));
      await lose(cluster, ["name"], voters);
      return { cluster, accept: () => cluster.replica(1).acceptLoss() };
    }

    test("blocks the acceptance while it is intact, and its backup restores the key", async (t) => {
      const { cluster, accept } = await damaged(t);
      await assert.rejects(accept(), /the learner dc-\d knows of no loss.*backup --incomplete/);
      await assert.rejects(cluster.local(1, "other"), LOST);
      const server = await serverAt(t, cluster, learner);
      assert.equal((await server.app.inject("/v1/backup")).statusCode, 503);
      const client = await restored(t, (await incompleteBackup(server)).rawPayload);
      assert.equal((await client.get("name")).value, "first owner");
    });

    test("blocks it while it responds, but cannot be checked", async (t) => {
      const { cluster, accept } = await damaged(t);
      for (const fate of ["refused", "lost"] as const) {
        cluster.intercept(({ to, request }) =>
          to === learner && request.kind === "inspect" ? fate : "deliver",
        );
        await assert.rejects(accept(), /the learner dc-\d cannot be checked/);
      }
    });

    for (const key of ["name", "other"])
      test(`that has lost "${key}" does not block it, and serves nothing`, async (t) => {
        const { cluster, accept } = await damaged(t);
        cluster.datacenter(learner).disk.records.delete(`v:${key}`);
        // Only a comparison finds the loss of another key.
        if (key === "other") await cluster.replica(1).verifyPage({ from: "" });
        assert.deepEqual(await accept(), CHECKED_ALL);
        await cluster.propose(1, set("name", "second owner"));
        await assert.rejects(cluster.local(learner, "name"), LOST);
        const { body } = await incompleteBackup(await serverAt(t, cluster, learner));
        assert.match(body, /first owner/);
      });

    test("that is empty, or receives a snapshot, does not block it", async (t) => {
      const cluster = await formed(t, { datacenters: learner + 1, voters: voters.length });
      await cluster.join(learner);
      cluster.disableAutoLearn();
      await cluster.join(learner + 1);
      await cluster.propose(1, set("name", "first owner"));
      await lose(cluster, ["name"], voters);
      await cluster.process(learner).kill();
      cluster.datacenter(learner).disk = createMemoryDisk();
      await cluster.start(learner);
      assert.deepEqual(await cluster.replica(1).acceptLoss(), CHECKED_ALL);
    });

    test("that is down is named, and keeps its copy once it is removed", async (t) => {
      const { cluster, accept } = await damaged(t);
      await cluster.process(learner).kill();
      await sleep(2_000);
      assert.deepEqual(await accept(), { unreachableLearners: [`dc-${learner}`] });
      await cluster.replica(1).changeMembers(
        (now) => ({
          ...now,
          members: now.members.filter(({ id }) => id !== learner),
          removed: [learner],
        }),
        5_000,
      );
      await cluster.propose(1, set("name", "second owner"));
      await cluster.replica(1).changeVoters([1], { timeoutMs: 15_000 });
      await cluster.start(learner);
      await sleep(10_000);
      await assert.rejects(cluster.read(learner, "name"), /was removed/);
      const { body } = await incompleteBackup(await serverAt(t, cluster, learner));
      assert.match(body, /first owner/);
    });
  });

test("a watcher gets a gap, and a cache follows a key that is written again", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  for (const key of ["flags/on", "flags/on", "flags/gone"]) await client.put(key, "old");
  const cache = await client.cache("flags/");
  const events: string[] = [];
  void (async () => {
    for await (const { event } of client.watch({ prefix: "flags/" })) events.push(event);
  })().catch(() => {});
  await lose(cluster, ["flags/on", "flags/gone"]);
  await cluster.replica(1).acceptLoss();
  await client.put("flags/on", "new");
  await sleep(15_000);
  assert.equal(events[0], "gap");
  assert.deepEqual(
    [...cache.entries()].map(({ key, value }) => [key, value]),
    [["flags/on", "new"]],
  );
});

test("a Consul gateway's blocking query and prefix index show the loss", async (t) => {
  const { cluster, gatewayAt, native } = await consulCluster(t);
  // The server caches the summary only of a prefix with many keys.
  for (let i = 0; i < 40; i++) await native.put(`p/${i}`, "v");
  const gateway = await gatewayAt(1);
  const { index } = await gateway.get("p/?keys");
  await lose(cluster, ["p/7"]);
  await cluster.replica(1).acceptLoss();
  await sleep(15_000);
  const startMs = virtualClock.monotonicMs();
  const after = await gateway.get(`p/?keys&index=${index}&wait=1m`);
  assert.ok(virtualClock.monotonicMs() - startMs < 1_000, "the query does not block");
  assert.notEqual(after.index, index);
  assert.equal(after.json.length, 39);
});

test("a server that misses the mark serves no lost value after the acceptance", async (t) => {
  const cluster = await formed(t);
  let stall = Promise.resolve();
  const { replica } = await cluster.start(1, {
    name: "second",
    hasPeerPort: false,
    store: (store) => ({ ...store, read: (...all) => stall.then(() => store.read(...all)) }),
  });
  const read = async () => textOf(await replica.read("name", "optimistic", 5_000));
  await cluster.propose(2, set("name", "first owner"));
  await sleep(2_000);
  assert.equal(await read(), "first owner");
  let resume = () => {};
  stall = new Promise((resolve) => (resume = resolve));
  await lose(cluster, ["name"]);
  await cluster.replica(1).acceptLoss();
  resume();
  assert.equal(textOf(await replica.read("name", "local", 5_000)), null);
  // The other voters have lost the key too, and must not bring it back.
  assert.equal(await read(), null);
});

test("the history of a lost key is served before and after the acceptance", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  await client.put("name", "the last copy");
  await lose(cluster, ["name"]);
  const values = async (read) =>
    (await client.history("name", { read, timeoutMs: 1_000 })).versions.map(({ value }) => value);
  await assert.rejects(values("linearizable"), /has lost records/);
  assert.deepEqual(await values("local"), ["the last copy"]);
  await cluster.replica(1).acceptLoss();
  await client.put("other", "v");
  assert.deepEqual(await values("linearizable"), ["the last copy"]);
});

test("the versions of lost keys are found on every page, also without their names", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t);
  const keys = Array.from({ length: 500 }, (_, i) => `k${i}`);
  for (let round = 1; round <= 5; round++) {
    const commands = keys.map((key) => set(key, `round ${round}`));
    await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 5_000 });
  }
  const pages = async () => {
    const found = [];
    for (let cursor = ""; cursor !== null; ) {
      const page = (await servers[0].app.inject(`/v1/verify/lost-history?cursor=${cursor}`)).json();
      found.push(page.versions.map(({ key, value }) => `${key} ${value}`));
      cursor = page.cursor;
    }
    return found;
  };
  assert.deepEqual(await pages(), [[]]);
  await lose(cluster, ["k7"]);
  // As after an attempt that was interrupted, the index no longer lists the key.
  await cluster.process(1).store.integrity.reconcile();
  assert.deepEqual(await pages(), [[5, 4, 3, 2].map((n) => `k7 round ${n}`), ["k7 round 1"]]);
});

test("fencing tokens start over after an acceptance, but grow after a restore", async (t) => {
  const { cluster, servers, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  const nextToken = (at) => at.lock("job", async ({ token }) => token);
  await nextToken(client);
  const before = await nextToken(client);
  await lose(cluster, ["job"]);
  const backup = (await incompleteBackup(servers[0])).rawPayload;
  assert.ok((await nextToken(await restored(t, backup))) > before);
  await cluster.replica(1).acceptLoss();
  assert.ok((await nextToken(client)) < before);
});

test("a deletion from before the loss is not listed once a new value has its version", async (t) => {
  const { cluster, servers, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  for (const key of ["name", "other"]) {
    await client.put(key, "old");
    await client.delete(key);
  }
  await lose(cluster, ["name"]);
  await cluster.replica(1).acceptLoss();
  for (const value of ["new", "newer"]) await client.put("name", value);
  const { deletions } = (await servers[0].app.inject("/v1/deletions?prefix=")).json();
  assert.deepEqual(
    deletions.map(({ key }) => key),
    ["other"],
    "an undelete would replace the new value",
  );
});
