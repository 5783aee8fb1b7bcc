/** The order of a lock's waiters, and their delays, when clients, servers and clocks fail. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { sendAcquire } from "../support/lock-route.ts";
import { createExclusion, hold, type LockStage, onLockStage } from "./lock-stage.ts";

const ordered = { ordered: true };

/** Records the order in which calls are served. */
function createTurns() {
  const [served, calls] = [[], []];
  return {
    join: (name, client, options = {}) =>
      void calls.push(client.lock("job", options, () => void served.push(name))),
    all: () => Promise.all(calls).then(() => served),
  };
}

/** The time from the release of `first` until a waiter has the lock. */
async function delayOf(t, { timed }: LockStage, first, next): Promise<number> {
  const ms = await timed(() => Promise.all([first.release(), next]));
  t.diagnostic(`${ms.toFixed(0)} ms`);
  return ms;
}

describe("the order of arrival", () => {
  test("holds for calls that all find the lock free, and all but one of which lose the race", () =>
    onLockStage({}, async ({ ca, sleep }) => {
      const turns = createTurns();
      await Promise.all(
        Array.from({ length: 20 }, (_, i) => ca.put(`opens a connection ${i}`, "")),
      );
      const clients = Array(20).fill(ca);
      for (const [i, client] of clients.entries()) {
        turns.join(i, client);
        await sleep(2);
      }
      assert.deepEqual(await turns.all(), [...clients.keys()]);
    }));

  test("holds for twenty calls of one client, which keep one request open", () =>
    onLockStage({}, async ({ ca, va, sleep }) => {
      const [first, turns] = [await hold(va), createTurns()];
      for (let i = 0; i < 20; i++) await sleep(2).then(() => turns.join(i, ca));
      await sleep(3_000);
      assert.equal(ca.wire.sockets.size, 1);
      await first.release();
      assert.deepEqual(await turns.all(), [...Array(20).keys()]);
    }));

  for (const [fault, inflict] of Object.entries({
    async "three broken connections"({ va, sleep }) {
      for (let i = 0; i < 3; i++) await sleep(400).then(va.wire.cut);
    },
    async "a proxy that closes a connection after one idle second"({ va, sleep }) {
      for (let i = 0; i < 8; i++) await sleep(1_000).then(va.wire.cut);
    },
    async "a restart of its server"({ cluster, serverAt, sleep }) {
      serverAt(2).kill("crash");
      await sleep(1_000);
      cluster.boot(cluster.datacenters[1]);
    },
  }))
    test(`holds for a waiter through ${fault}`, () =>
      onLockStage({}, async (stage) => {
        const { ca, va, eu, sleep } = stage;
        const [first, turns] = [await hold(ca), createTurns()];
        turns.join("earlier", va);
        await sleep(300);
        turns.join("later", eu);
        await inflict(stage);
        await sleep(500);
        await first.release();
        assert.deepEqual(await turns.all(), ["earlier", "later"]);
      }));

  test("holds for a waiter over HTTP that sends no ticket, and loses its connection", () =>
    onLockStage({}, async ({ ca, va, eu, sleep }) => {
      const [first, lease] = [await hold(ca), await va.lease()];
      const poll = () =>
        sendAcquire(va.transport, lease, { key: "job", value: "earlier" }, { maxAttempts: 1 });
      const broken = assert.rejects(poll(), { code: "connectionLost" });
      await sleep(600);
      void hold(eu);
      await sleep(600);
      va.wire.cut();
      await broken;
      await sleep(1_000);
      const [{ ok }] = await Promise.all([poll(), first.release()]);
      assert.equal(ok, true);
    }));

  test("holds for nine waiters through 3 s without a quorum after a release", () =>
    onLockStage({}, async ({ ca, spread, sleep, serverAt, nowMs }) => {
      const [first, turns] = [await hold(ca), createTurns()];
      for (const [i, client] of spread(9).entries()) {
        turns.join(i, client);
        await sleep(400);
      }
      await first.release();
      for (const at of [2, 3]) serverAt(at).pausedUntilMs = nowMs() + 3_000;
      assert.deepEqual(await turns.all(), [...Array(9).keys()]);
    }));

  for (const [kind, options, expected] of [
    ["a default waiter is passed, and is served later,", {}, ["later", "away"]],
    ["an ordered waiter keeps its turn", ordered, ["away", "later"]],
  ])
    test(`${kind} if it is unreachable for 3 s`, () =>
      onLockStage({}, async ({ ca, va, eu, sleep }) => {
        const [first, turns] = [await hold(ca), createTurns()];
        turns.join("away", eu, options);
        await sleep(600);
        turns.join("later", va, options);
        await sleep(600);
        eu.wire.kill();
        await sleep(100);
        await first.release();
        await sleep(3_000);
        eu.wire.isDown = false;
        assert.deepEqual(await turns.all(), expected);
      }));

  for (const behindMs of [100, 5_000])
    test(`holds for an ordered call at a server whose clock is ${behindMs} ms behind`, () =>
      onLockStage({}, async ({ ca, va, eu, sleep, cluster }) => {
        cluster.datacenters[2].wallSkewMs = -behindMs;
        const [first, turns] = [await hold(va), createTurns()];
        await sleep(500);
        turns.join("earlier", ca, ordered);
        // The entry is in California's store, but not yet in Ireland's.
        while ((await ca.list({ prefix: "job/", read: "local" })).entries.length === 0)
          await sleep(2);
        turns.join("later", eu, ordered);
        await sleep(1_500);
        await first.release();
        assert.deepEqual(await turns.all(), ["earlier", "later"]);
      }));

  for (const [aheadMs, leftMs, expected] of [
    [3_000, 4_000, ["earlier", "later"]],
    [3_000, 2_000, ["later", "earlier"]],
    [0, 450, ["earlier", "later"]],
  ])
    test(`an ordered waiter with ${leftMs} ms left is ${expected[0] === "later" ? "" : "not "}passed at a server whose clock is ${aheadMs} ms ahead`, () =>
      onLockStage({}, async ({ ca, eu, sleep, cluster }) => {
        cluster.datacenters[2].wallSkewMs = aheadMs;
        const [first, turns] = [await hold(eu), createTurns()];
        turns.join("earlier", ca, { ...ordered, waitMs: 2_000 + leftMs });
        await sleep(1_000);
        turns.join("later", eu, ordered);
        await sleep(1_000);
        await first.release();
        assert.deepEqual(await turns.all(), expected);
      }));
});

describe("the next waiter", () => {
  test("is not delayed by a process that exited when its waitMs was over", (t) =>
    onLockStage({}, async (stage) => {
      const { ca, va, eu, sleep } = stage;
      const first = await hold(ca);
      await hold(va, { waitMs: 1_000 }).catch(va.wire.kill);
      const next = hold(eu);
      await sleep(500);
      assert.ok((await delayOf(t, stage, first, next)) < 300);
    }));

  for (const calls of [1, 3])
    test(`is delayed by at most 1.5 s by a killed process with ${calls} waiting`, (t) =>
      onLockStage({}, async (stage) => {
        const { ca, va, eu, sleep } = stage;
        const first = await hold(ca);
        for (let i = 0; i < calls; i++) hold(va).catch(() => {});
        await sleep(600);
        const next = hold(eu);
        await sleep(500).then(va.wire.kill);
        assert.ok((await delayOf(t, stage, first, next)) <= 1_500);
      }));

  test("is delayed by at most 1.5 s by the loss of a waiter's region, whatever its TTL", (t) =>
    onLockStage({}, async (stage) => {
      const { ca, va, eu, sleep, serverAt } = stage;
      const first = await hold(ca);
      hold(eu, { ttlMs: 120_000 }).catch(() => {});
      await sleep(600);
      const next = hold(va);
      await sleep(500);
      serverAt(3).kill("power");
      eu.wire.kill();
      await sleep(1_000);
      assert.ok((await delayOf(t, stage, first, next)) <= 1_500);
    }));

  test("waits for the lease of killed ordered candidates, and those behind it keep their order", (t) =>
    onLockStage({}, async (stage) => {
      const { ca, va, spread, sleep } = stage;
      const [first, served, calls] = [await hold(ca), [], []];
      for (let i = 0; i < 2; i++)
        va.elect("job", "dead", { ...ordered, ttlMs: 6_000 }).catch(() => {});
      for (const [i, client] of spread(6).reverse().entries()) {
        await sleep(400);
        calls.push(client.elect("job", `${i}`).then((held) => served.push(i) && held.release()));
      }
      await sleep(400).then(va.wire.kill);
      const ms = await delayOf(t, stage, first, Promise.race(calls));
      await Promise.all(calls);
      assert.ok(ms > 4_000 && ms < 11_000, `${ms} ms`);
      assert.deepEqual(served, [0, 1, 2, 3, 4, 5]);
    }));

  test("blocks a single attempt after it was killed, until its lease expires", () =>
    onLockStage({}, async ({ ca, va, sleep }) => {
      const first = await hold(ca);
      hold(va, { ttlMs: 4_000 }).catch(() => {});
      await sleep(600).then(va.wire.kill);
      await first.release();
      await assert.rejects(hold(ca, { waitMs: 0 }), {
        code: "held",
        message: /ahead in the queue/,
      });
      await sleep(4_000 + 5_000);
      await hold(ca, { waitMs: 0 });
    }));
});

describe("a lost response to the first request", () => {
  const isFirst = (url: string) => url.endsWith("/v1/locks");
  for (const limit of [1, 3]) {
    test(`leaves one holder with the limit ${limit}, when the retry goes to another region`, () =>
      onLockStage({}, async ({ ca, va }) => {
        const urls = new Set();
        ca.wire.loses = (url) => isFirst(url) && urls.add(url).size === 1;
        const { lease, slot } = await hold(ca, { limit, waitMs: 2_000 });
        assert.equal(urls.size, 2);
        assert.deepEqual(await va.lockStatus("job"), {
          limit,
          holders: [{ owner: "locked", lease: lease.id, slot }],
          waiters: [],
        });
      }));

    test(`leaves no key with the limit ${limit}, when the call is aborted`, () =>
      onLockStage({}, async ({ va, sleep, keysLeft }) => {
        const abort = new AbortController();
        va.wire.loses = isFirst;
        void sleep(100).then(() => abort.abort());
        await assert.rejects(hold(va, { limit, signal: abort.signal }));
        await va.close();
        assert.deepEqual(await keysLeft(), []);
      }));
  }
});

for (const limit of [1, 3])
  test(`with the limit ${limit}, lost responses, broken connections and crashes cause no overlap, and leave no key`, (t) =>
    onLockStage({}, async ({ spread, rng, sleep, cluster, serverAt, keysLeft }) => {
      const [clients, exclusively] = [spread(9), createExclusion()];
      let [turns, isOver] = [0, false];
      const work = (held) => exclusively(held, () => sleep(100 * rng.next()).then(() => turns++));
      const loops = clients.map(async (client) => {
        client.wire.loses = (url) => /locks$|acquire$/.test(url) && rng.chance(0.3);
        while (!isOver) {
          if (rng.chance(0.1)) rng.pick(clients).wire.cut();
          const waitMs = rng.pick([0, 300, 1_000, 5_000, 5_000]);
          await client
            .lock("job", { ordered: rng.chance(0.5), limit, waitMs }, work)
            .catch((error) => assert.ok(error.outcome, error));
          await sleep(300 * rng.next());
        }
      });
      for (const at of [1, 2]) {
        await sleep(6_000);
        serverAt(at).kill("crash");
        await sleep(1_000);
        cluster.boot(cluster.datacenters[at - 1]);
      }
      await sleep(4_000);
      isOver = true;
      await Promise.all(loops);
      await sleep(1_500);
      t.diagnostic(`${turns} turns`);
      assert.ok(turns >= 30, `${turns} turns`);
      assert.deepEqual(await keysLeft(), []);
    }));
