/** Lists, counts and snapshots are linearizable unless the caller chooses another mode. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { describe, test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

const prefix = "grant/";
/** Each returns the number of keys. */
const calls = {
  list: async (client, options) => (await client.list({ prefix, ...options })).entries.length,
  listAll: async (client, options) =>
    (await Readable.from(client.listAll({ prefix, ...options })).toArray()).length,
  count: (client, options) => client.count({ prefix, ...options }),
  snapshot: async (client, options) =>
    (await client.snapshot({ prefix, ...options })).entries.length,
};

/** Datacenters 1 to 3 vote, and 4 is a learner. All have two grants. */
async function stage(t) {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  for (const name of ["ada", "eve"]) await cluster.propose(2, set(`${prefix}${name}`, "allowed"));
  await until(
    "the learner is healthy",
    () => cluster.replica(4).report().learnerProblems?.length === 0,
  );
  await virtualClock.sleep(1_000);
  const urls = [];
  const record = (app) => app.addHook("onRequest", async ({ url }) => void urls.push(url));
  const { limits, formats } = cluster;
  const servers = await Promise.all(
    [1, 2, 3, 4].map((datacenter) => {
      const { replica, store } = cluster.process(datacenter);
      return virtualServer(t, { limits, formats, replica, store }, record);
    }),
  );
  return {
    cluster,
    urls,
    clientOf: (...at) => virtualClient(t, { endpoints: at.map((n) => servers[n - 1].url) }),
    inject: (url) => servers[0].app.inject(url),
    revoke: () => cluster.propose(2, { kind: "delete", key: `${prefix}eve` }),
  };
}

/** Makes a counter among the grants, to which an add completes during each query of the learner. */
async function addBusyCounter(cluster): Promise<void> {
  const add = () => cluster.propose(2, { kind: "add", key: `${prefix}0`, delta: 1n });
  await add();
  cluster.intercept(({ from, to, request }) => {
    if (from !== 4 || !request.kind.startsWith("readIndex")) return "deliver";
    if (to === 1) add().catch(() => {});
    return 30;
  });
}

for (const [name, call] of Object.entries(calls))
  describe(name, () => {
    test("fails over from a datacenter that is cut off", async (t) => {
      const { cluster, clientOf, revoke } = await stage(t);
      cluster.isolate(1);
      await revoke();
      assert.equal(await call(clientOf(1, 2)), 1);
    });

    test("needs no quorum if it is local", async (t) => {
      const { cluster, clientOf, revoke } = await stage(t);
      cluster.isolate(1);
      await revoke();
      assert.equal(await call(clientOf(1), { read: "local" }), 2);
    });

    test("at a learner has a write whose commit the learner missed", async (t) => {
      const { cluster, clientOf, revoke } = await stage(t);
      cluster.intercept(({ to, request }) =>
        to === 4 && request.kind === "commit" ? "lost" : "deliver",
      );
      await revoke();
      assert.equal(await call(clientOf(4)), 1);
    });

    test("leaves a learner that was removed", async (t) => {
      const { cluster, clientOf, revoke } = await stage(t);
      const remove = (now) => ({ ...now, members: now.members.slice(0, 3), removed: [4] });
      await cluster.replica(1).changeMembers(remove, 5_000);
      await virtualClock.sleep(5_000);
      await revoke();
      assert.equal(await call(clientOf(4, 1)), 1);
    });

    if (name !== "list")
      test("names its mode on every page, since the default of 0.7.0 is local", async (t) => {
        const { cluster, clientOf, urls } = await stage(t);
        cluster.limits.pageBytesMax = 1;
        await call(clientOf(1));
        const pages = urls.filter((url) => url.startsWith("/v1/kv?"));
        assert.deepEqual(
          pages.map((url) => url.includes("read=linearizable")),
          [true, true],
        );
      });
  });

describe("with a busy counter under the prefix", () => {
  for (const name of ["count", "snapshot"])
    test(`a learner serves a linearizable ${name}`, async (t) => {
      const { cluster, clientOf } = await stage(t);
      await addBusyCounter(cluster);
      assert.equal(await calls[name](clientOf(4), { read: "linearizable" }), 3);
    });

  test("a list goes from a learner to a voter", async (t) => {
    const { cluster, clientOf } = await stage(t);
    await addBusyCounter(cluster);
    assert.equal(await calls.list(clientOf(4, 1)), 3);
  });
});

test("a learner lists numbers while they are overwritten", async (t) => {
  const { cluster, clientOf } = await stage(t);
  let isOver = false;
  const write = (value) => cluster.propose(2, set(`${prefix}port`, `${value}`));
  await write(0);
  cluster.intercept(() => 30);
  const writing = (async () => {
    for (let i = 1; !isOver; i++) await write(i);
  })();
  const client = clientOf(4);
  for (let i = 0; i < 20; i++) assert.equal(await calls.list(client), 3);
  isOver = true;
  await writing;
});

describe("over HTTP without a quorum", () => {
  for (const [url, status] of [
    ["/v1/kv", 503],
    ["/v1/kv?countOnly=true", 503],
    ["/v1/kv?snapshot=true", 503],
    ["/v1/kv?read=local", 200],
    ["/v1/deletions?purged=true", 200],
  ])
    test(`${url} gets ${status}`, async (t) => {
      const { cluster, inject } = await stage(t);
      const replica = cluster.replica(1);
      const report = replica.report();
      // Only then can a list of deletions need a barrier.
      if (url.includes("purged"))
        t.mock.method(replica, "report", () => ({ ...report, purgesTombstones: true }));
      cluster.isolate(1);
      assert.equal((await inject(url)).statusCode, status);
    });
});
