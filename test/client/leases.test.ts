/**
 * Leases, locks and elections of the client, at the servers of three real replicas, in virtual
 * time.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { Client, Lease } from "../../epoxy-client/src/client.ts";
import { stopwatch } from "../../epoxy-client/src/core/elapsed.ts";
import type { Agent } from "../../epoxy-client/src/transport/http.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep: pause, monotonicMs: nowMs } = virtualClock;

async function served(t: TestContext) {
  const { servers, urlOf } = await virtualDatacenters(t);
  const clientOf = (...datacenters: number[]): Client =>
    virtualClient(t, { endpoints: datacenters.map(urlOf) });
  return { servers, clientOf };
}

/**
 * A client on a machine that can be suspended: its stopwatches count that time, and its timers do
 * not.
 *
 * @param before sees each response body before the client does
 */
async function suspendable(
  t: TestContext,
  suspendedMs: () => number,
  before: (response: string) => void,
): Promise<Client> {
  const { urlOf } = await virtualDatacenters(t);
  const stopwatch = () => {
    const startMs = nowMs() + suspendedMs();
    return () => nowMs() + suspendedMs() - startMs;
  };
  const runtime = { ...virtualRuntime(t), stopwatch };
  const plain = virtualAgent(runtime);
  const dispatch: Agent["dispatch"] = (request, progress) =>
    plain.dispatch(request, {
      ...progress,
      onData(chunk) {
        before(Buffer.from(chunk).toString());
        progress.onData(chunk);
      },
    });
  return virtualClient(t, { endpoints: [urlOf(1)] }, { runtime, agent: { ...plain, dispatch } });
}

test("a lease renews itself, and its keys are deleted when it is revoked", async (t) => {
  const { clientOf } = await served(t);
  const client = clientOf(1);
  const lease = await client.lease({ ttlMs: 6_000 });
  await client.put("a", "1", { lease });
  await client.put("a/b", new Uint8Array([255]), { lease: lease.id, ifAbsent: true });
  await client.checkAndSet("c", { expectOneOf: [null] }, "3", { lease });
  await pause(9_000);
  assert.deepEqual([lease.isValid(), lease.signal.aborted], [true, false]);
  assert.equal((await clientOf(2).get("a"))?.lease, lease.id);
  await lease.revoke();
  assert.deepEqual([lease.isValid(), lease.signal.aborted], [false, true]);
  for (const key of ["a", "a/b", "c"]) assert.equal(await client.get(key), null, key);
  await assert.rejects(client.put("a", "1", { lease }), {
    name: "NothingHappened",
    code: "leaseNotFound",
    status: 412,
  });
  await assert.rejects(client.reserve("a", "1", { lease }), {
    name: "NothingHappened",
    code: "leaseNotFound",
  });
  const [result] = (await client.checkAndSet("a", { expectOneOf: [null] }, "1", { lease })).results;
  assert.deepEqual(result, { ok: false, error: "leaseNotFound" });
});

test("a partitioned holder's lease becomes invalid before its keys are deleted, and a waiter elsewhere gets the lock", async (t) => {
  const { servers, clientOf } = await served(t);
  const partitioned = clientOf(1);
  const first = await partitioned.elect("primary", "paris", { ttlMs: 3_000 });
  const other = clientOf(2);
  await assert.rejects(other.elect("primary", "tokyo", { waitMs: 0 }), {
    code: "held",
    details: { current: "paris" },
  });
  const leaders: unknown[] = [];
  const watching = new AbortController();
  const following = (async () => {
    for await (const leader of clientOf(3).leader("primary", { signal: watching.signal }))
      leaders.push(leader);
  })();
  const partitionedMs = nowMs();
  servers[0].isPaused = true;
  const second = await other.elect("primary", "tokyo", { ttlMs: 60_000 });
  const passedMs = nowMs() - partitionedMs;
  assert.deepEqual([first.isValid(), first.signal.aborted, second.isValid()], [false, true, true]);
  assert.ok(passedMs > 2_900 && passedMs < 8_000, `after ${passedMs} ms`);
  assert.ok(second.token > first.token, `${first.token}, then ${second.token}`);
  await second.release();
  await until("the observer has seen every change", () => leaders.length >= 4);
  watching.abort();
  await following;
  assert.deepEqual(leaders, ["paris", null, "tokyo", null]);
});

test("a lock has one holder at a time, and is released when the holder's function throws", async (t) => {
  const { clientOf } = await served(t);
  let inside = 0;
  const tokens: number[] = [];
  const work = async (datacenter: number) =>
    clientOf(datacenter).lock("lock", { ttlMs: 10_000 }, async ({ token, isValid }) => {
      assert.equal(++inside, 1);
      tokens.push(token);
      await pause(50);
      assert.ok(isValid());
      inside--;
      if (datacenter === 2) throw new Error("the work failed");
      return datacenter;
    });
  const ended = await Promise.allSettled([1, 2, 3, 1].map(work));
  assert.deepEqual(
    ended.map((each) => (each.status === "fulfilled" ? each.value : each.reason.message)),
    [1, "the work failed", 3, 1],
  );
  assert.deepEqual(
    tokens,
    [...new Set(tokens)].sort((a, b) => a - b),
  );
  assert.equal(tokens.length, 4);
  assert.equal(await clientOf(1).lock("lock", ({ token }) => token > Math.max(...tokens)), true);
  await assert.rejects(clientOf(1).lock("lock", {} as never), /lock needs the function/);
});

test("an owner that restarts moves its key to its new lease", async (t) => {
  const { clientOf } = await served(t);
  const client = clientOf(1);
  const old = await client.lease();
  const now = await client.lease();
  assert.deepEqual(await client.reserve("name", "ada", { lease: old }), {
    owner: "ada",
    isMine: true,
    version: 1,
    token: 1,
  });
  assert.deepEqual(await client.reserve("name", "ada", { lease: now }), {
    owner: "ada",
    isMine: true,
    version: 2,
    token: 2,
  });
  await old.revoke();
  assert.deepEqual(await clientOf(2).reserve("name", "grace", { lease: old }), {
    owner: "ada",
    isMine: false,
  });
  await now.revoke();
  const lease = await client.lease();
  assert.deepEqual(await clientOf(3).reserve("name", "grace", { lease }), {
    owner: "grace",
    isMine: true,
    version: 4,
    token: 4,
  });
  await lease.revoke();
});

test("a lease outlives the loss of the datacenter that renews it", async (t) => {
  const { servers, clientOf } = await served(t);
  const client = clientOf(1, 2);
  const lease = await client.lease({ ttlMs: 9_000 });
  await client.put("a", "1", { lease });
  servers[0].isPaused = true;
  await pause(13_000);
  assert.deepEqual([lease.isValid(), lease.signal.aborted], [true, false]);
  assert.equal((await client.get("a"))?.lease, lease.id);
});

test("a lease counts from when its request was sent, also if the machine was suspended before the response", async (t) => {
  const minuteMs = 60_000;
  const ttlMs = 3_600_000;
  const suspendedMs = { grant: 15 * minuteMs, renewal: 10 * minuteMs };
  let aheadMs = 0;
  let renewals = 0;
  const client = await suspendable(
    t,
    () => aheadMs,
    (response) => {
      if (response.includes('"tokenBase"')) aheadMs += suspendedMs.grant;
      if (response.includes('{"ttlMs"')) {
        aheadMs = aheadMs + suspendedMs.renewal;
        renewals = renewals + 1;
      }
    },
  );
  const first = await client.lease({ ttlMs });
  aheadMs += 43 * minuteMs;
  assert.equal(first.isValid(), true, "58 minutes of 60");
  aheadMs += minuteMs;
  assert.equal(first.isValid(), false, "59 minutes of 60");

  // Almost a third of the TTL has passed when the response arrives, so the first renewal follows
  // soon.
  suspendedMs.grant = ttlMs / 3 - 1_000;
  const second = await client.lease({ ttlMs, timeoutMs: ttlMs });
  await until("it is renewed", () => renewals > 0);
  // A later round trip, so that the client has read the response.
  await client.get("a");
  aheadMs += 30 * minuteMs;
  assert.equal(
    second.isValid(),
    true,
    "40 minutes since the renewal was sent, and 60 since the grant",
  );
  aheadMs += 19 * minuteMs;
  assert.equal(second.isValid(), false, "59 minutes of 60 since the renewal was sent");
});

test("a long lease notifies its holder within minutes of a suspension that has outlasted it", async (t) => {
  const dayMs = 24 * 3_600_000;
  let aheadMs = 0;
  let renewals = 0;
  const client = await suspendable(
    t,
    () => aheadMs,
    (response) => {
      if (response.includes('{"ttlMs"')) renewals++;
    },
  );
  const lease = await client.lease({ ttlMs: 7 * dayMs });
  aheadMs += 6 * dayMs;
  assert.deepEqual([lease.isValid(), renewals], [true, 0]);
  aheadMs += dayMs;
  await pause(181_000);
  assert.deepEqual([lease.signal.reason?.why, lease.isValid()], ["expiring", false]);
});

test("a lease that has become invalid stays so, even if a renewal in flight succeeds", async (t) => {
  const ttlMs = 3_600_000;
  let aheadMs = 0;
  let wasValid = null as boolean | null;
  const client = await suspendable(
    t,
    () => aheadMs,
    (response) => {
      if (response.includes('"tokenBase"')) aheadMs += ttlMs / 3 - 5_000;
      if (!response.includes('{"ttlMs"')) return;
      // The first period is over, but only two thirds of the one that this renewal began.
      aheadMs += (2 * ttlMs) / 3;
      wasValid = lease.isValid();
    },
  );
  const lease: Lease = await client.lease({ ttlMs, timeoutMs: ttlMs });
  await until("the renewal succeeds", () => wasValid !== null);
  await client.get("a");
  assert.deepEqual([wasValid, lease.isValid()], [false, false]);
  await until("the holder is notified", () => lease.signal.aborted);
});

test("the system's stopwatch counts a suspension, which only the wall clock shows", (t) => {
  const passedMs = stopwatch();
  const resumedMs = Date.now() + 3_600_000;
  t.mock.method(Date, "now", () => resumedMs);
  assert.ok(passedMs() >= 3_600_000);
});
