/**
 * What waiting for a lock costs, and keys of semaphores that never expire. With the real client and
 * routes, in virtual time.
 */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import type { LockOptions } from "../../epoxy-client/src/client.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";
import { hold, queued } from "./holding.ts";

function rethrow(error: Error): never {
  throw error;
}

async function stage(t: TestContext) {
  const requests = { count: 0 };
  const meter = {
    count: (name: string) => void (name === "epoxy_http_requests_total" && requests.count++),
    observe() {},
  };
  const { urlOf } = await virtualDatacenters(t, { meter });
  const connect = () => virtualClient(t, { endpoints: [urlOf(1)] });
  return { requests, connect, client: connect() };
}

/** Runs the calls at once, spread over the clients, and checks that they exclude each other. */
async function contend(
  t: TestContext,
  { calls, clients = 1, ...options }: LockOptions & { calls: number; clients?: number },
) {
  const { requests, connect } = await stage(t);
  const connected = Array.from({ length: clients }, connect);
  const tokens = new Set<number>();
  let holders = 0;
  const startMs = virtualClock.monotonicMs();
  const work = async (token: number, ms: number) => {
    assert.ok(++holders <= (options.limit ?? 1));
    tokens.add(token);
    await virtualClock.sleep(ms);
    holders--;
  };
  const call = (i: number) =>
    connected[i % clients].lock("job", { ...options, ttlMs: 3_600_000 }, ({ token }) =>
      work(token, 200 + (i % 5) * 90),
    );
  await Promise.all(Array.from({ length: calls }, (_, i) => call(i)));
  assert.equal(tokens.size, calls);
  const result = {
    requestsPerCall: requests.count / calls,
    elapsedMs: virtualClock.monotonicMs() - startMs,
  };
  t.diagnostic(`${calls} calls: ${JSON.stringify(result)}`);
  return result;
}

describe("waiters", () => {
  for (const options of [{}, { limit: 2 }])
    test(`of one client cost a constant number of requests each, with the options ${JSON.stringify(options)}`, async (t) => {
      const few = await contend(t, { ...options, calls: 6 });
      const many = await contend(t, { ...options, calls: 24 });
      assert.ok(many.requestsPerCall < 1.5 * few.requestsPerCall, JSON.stringify({ few, many }));
    });

  test("of several clients send a few requests each, however many releases they wait through", async (t) => {
    const { requestsPerCall } = await contend(t, { calls: 20, clients: 20 });
    assert.ok(requestsPerCall < 6, `${requestsPerCall} requests for each call`);
  });

  test("of one client fill a large semaphore in parallel", async (t) => {
    const { client } = await stage(t);
    const lock = await hold(client, "job");
    const waiting = Array.from({ length: 40 }, () => hold(client, "job", { limit: 40 }));
    await virtualClock.sleep(2_000);
    await lock.release();
    const startMs = virtualClock.monotonicMs();
    await Promise.all(waiting);
    const parallelMs = virtualClock.monotonicMs() - startMs;
    for (let i = 0; i < 40; i++)
      await client
        .count({ prefix: "job", read: "linearizable" })
        .then(() => client.put("other", "v"));
    const serialMs = virtualClock.monotonicMs() - startMs - parallelMs;
    assert.ok(
      parallelMs < serialMs,
      `${parallelMs} ms, and ${serialMs} ms for a list and a write for each slot in turn`,
    );
  });

  for (const options of [{}, { limit: 2 }])
    test(`keep their own deadline, signal and onRetry, and pass the turn on, with the options ${JSON.stringify(options)}`, async (t) => {
      const { client, connect } = await stage(t);
      await hold(connect(), "job");
      const first = new AbortController();
      const third = new AbortController();
      const given = [
        { signal: first.signal },
        { waitMs: 3_000 },
        { signal: third.signal },
        { onRetry: rethrow },
        {},
      ];
      const ended: string[] = [];
      for (const [i, each] of given.entries()) {
        const waiting = hold(client, "job", { ...options, ...each }).then(() => "acquired");
        void waiting.catch(({ code }) => code).then((outcome) => ended.push(`${i} ${outcome}`));
        await virtualClock.sleep(200);
      }
      for (const step of [
        () => third.abort(),
        () => {},
        () => client.put("job", "permanent"),
        () => first.abort(),
        () => client.delete("job"),
      ]) {
        const before = ended.length;
        await step();
        await until("another call ends", () => ended.length > before);
      }
      assert.deepEqual(ended, ["2 aborted", "1 held", "3 held", "0 aborted", "4 acquired"]);
    });

  test("of one client move up at once when an earlier one has lost its lease", async (t) => {
    const { client, connect } = await stage(t);
    const holder = await hold(connect(), "job");
    void hold(client, "job", { owner: "a" }).catch(() => {});
    await queued(client, "job", ["a"]);
    const second = hold(client, "job", { owner: "b" });
    await queued(client, "job", ["a", "b"]);
    await client.revokeLease((await client.lockStatus("job")).waiters[0].lease);
    await queued(client, "job", ["b", "a"]);
    const startMs = virtualClock.monotonicMs();
    await Promise.all([holder.release(), second]);
    assert.ok(virtualClock.monotonicMs() - startMs < 500);
  });

  test("all end when their client is closed", async (t) => {
    const { client, connect } = await stage(t);
    await hold(connect(), "job");
    const waiting = [{}, {}, { limit: 2 }, { limit: 2 }].map((options) =>
      hold(client, "job", options).catch(({ code }) => code),
    );
    await virtualClock.sleep(1_000);
    await client.close();
    assert.deepEqual(await Promise.all(waiting), Array(4).fill("closed"));
  });
});

test("a waiter is told when slots without a lease block it for ever", async (t) => {
  const { client } = await stage(t);
  const undelete = (slot: number) =>
    client.put(`job/.lock/slot/00${slot}`, JSON.stringify({ owner: "undeleted", limit: 2 }));
  const permanent = { code: "held", message: /slots without a lease.*"job\/\.lock\/slot\/"/ };
  await undelete(0);
  const holder = await hold(client, "job", { limit: 2 });
  await assert.rejects(hold(client, "job", { limit: 2, waitMs: 0 }), {
    code: "held",
    message: /wait longer/,
  });
  await assert.rejects(hold(client, "job", { limit: 3 }), {
    code: "limitMismatch",
    message: /without a lease/,
  });
  await holder.release();
  await undelete(1);
  for (const options of [{}, { ordered: true }, { limit: 2 }]) {
    await assert.rejects(hold(client, "job", { ...options, waitMs: 0 }), {
      ...permanent,
      details: { current: "epoxy-semaphore:2", hasLease: false },
    });
    await assert.rejects(hold(client, "job", { ...options, onRetry: rethrow }), permanent);
  }
});

describe("the marker of a semaphore whose last holder has died", () => {
  async function withMarker(t: TestContext) {
    const { client } = await stage(t);
    const { lease } = await hold(client, "job", { limit: 2 });
    assert.deepEqual(await client.reserve("job", "me"), {
      owner: "epoxy-semaphore:2",
      isMine: false,
    });
    await client.revokeLease(lease.id);
    return client;
  }

  test("is not reported as a leader", async (t) => {
    const client = await withMarker(t);
    const leaders = client.leader("job");
    assert.equal((await leaders.next()).value, null);
    await client.elect("job", "me");
    assert.equal((await leaders.next()).value, "me");
    await leaders.return(undefined);
  });

  test("is removed by a reserve with an idempotency key, whose retry has the same result", async (t) => {
    const client = await withMarker(t);
    const reserve = () => client.reserve("job", "me", { idempotencyKey: "k".repeat(256) });
    assert.deepEqual(await reserve(), { owner: "me", isMine: true, version: 3 });
    await client.delete("job");
    await hold(client, "job", { limit: 2 });
    assert.deepEqual(await reserve(), { owner: "me", isMine: true, version: 3 });
    assert.equal((await client.get("job")).value, "epoxy-semaphore:2");
  });

  test("is not taken by the retry of a reserve that found the semaphore held", async (t) => {
    const { client } = await stage(t);
    const { lease } = await hold(client, "job", { limit: 2 });
    const reserve = () => client.reserve("job", "me", { idempotencyKey: "once" });
    const refused = { owner: "epoxy-semaphore:2", isMine: false };
    assert.deepEqual(await reserve(), refused);
    await client.revokeLease(lease.id);
    assert.deepEqual([await reserve(), await client.get("job")], [refused, null]);
  });

  test("is removed by reserve", async (t) => {
    assert.deepEqual(await (await withMarker(t)).reserve("job", "me"), {
      owner: "me",
      isMine: true,
      version: 3,
    });
  });
});
