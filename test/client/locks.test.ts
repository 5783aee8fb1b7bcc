/**
 * The guarantees for holders and waiters of locks, with the real client and routes over three
 * replicas, in virtual time.
 */

import assert from "node:assert/strict";
import { type ChildProcess, execFile } from "node:child_process";
import { describe, type TestContext, test } from "node:test";
import type {
  Client,
  ClientOptions,
  LockHandle,
  LossReason,
  RequestError,
} from "../../epoxy-client/src/client.ts";
import type { Key } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualNetwork } from "../support/virtual-network.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

/** No lease expires or is renewed within a test, so neither can explain what the test sees. */
const long = { ttlMs: 3_600_000 };
const teamToken = "the-token-of-one-team";
const tokens = [
  { scope: "admin" as const, token: new Secret(adminToken) },
  { scope: "write" as const, token: new Secret(teamToken), prefix: "team/" },
];

async function stage(t: TestContext) {
  const { cluster, urlOf } = await virtualDatacenters(t, { tokens });
  const connect = (endpoints: readonly string[], options: Partial<ClientOptions> = {}): Client =>
    virtualClient(t, { endpoints, token: adminToken, ...options });
  return {
    cluster,
    urlOf,
    connect,
    at: (...datacenters: number[]) => connect(datacenters.map(urlOf)),
  };
}

async function lossOf({ signal, isValid }: LockHandle): Promise<LossReason> {
  await until("the holder is notified", () => signal.aborted);
  assert.equal(isValid(), false);
  assert.equal(signal.reason.name, "AbortError");
  return signal.reason;
}

/** Collects what `leader` yields, until the client is closed. */
function observe(client: Client, name: string): unknown[] {
  const leaders: unknown[] = [];
  void (async () => {
    for await (const leader of client.leader(name)) leaders.push(leader);
  })();
  return leaders;
}

describe("a holder", () => {
  test("learns why when its key is deleted or replaced, but ignores a write that keeps the lease", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const team = connect([urlOf(1)], { token: teamToken });
    const operator = at(2);
    const elect = (name: string) => team.elect(`team/${name}`, "paris", long);
    const leaseOf = async (name: string) => (await operator.get(`team/${name}`))?.lease as string;
    const kept = await elect("kept");
    await team.put("team/kept", "paris:7001", { lease: await leaseOf("kept") });
    const [deleted, overwritten, retaken, revoked] = await Promise.all([
      elect("a"),
      elect("b"),
      elect("c"),
      elect("d"),
    ]);
    await operator.delete("team/a");
    await operator.put("team/b", "paris");
    await operator.put("team/c", "paris", { lease: await operator.lease(long) });
    await operator.revokeLease(await leaseOf("d"));
    const losses = await Promise.all([deleted, overwritten, retaken, revoked].map(lossOf));
    assert.deepEqual(
      losses.map(({ why }) => why),
      ["deleted", "replaced", "replaced", "deleted"],
    );
    assert.deepEqual([kept.isValid(), kept.signal.aborted], [true, false]);
    await assert.rejects(retaken.release(), { why: "replaced" });
    assert.notEqual(
      await operator.get("team/c"),
      null,
      "the former holder does not delete the key of the next one",
    );
    await kept.release();
    assert.equal(await operator.get("team/kept"), null);
  });

  test("learns of a deletion that its partitioned datacenter has not seen", async (t) => {
    const { cluster, at } = await stage(t);
    const leadership = await at(1, 2, 3).elect("primary", "paris", long);
    cluster.isolate(1);
    await at(2).delete("primary");
    assert.equal((await lossOf(leadership)).why, "deleted");
  });

  test("keeps no connection open for its locks, and its program exits when it has nothing else to do", async (t) => {
    // A program of its own needs real sockets.
    const { places } = await servedCluster(t);
    const proxy = await startFaultyProxy(t, places[0].apiUrl);
    const program = `
      import { createClient } from ${JSON.stringify(new URL("../../epoxy-client/src/client.ts", import.meta.url).href)};
      const client = createClient({ endpoints: ["${proxy.url}"], token: "${adminToken}", timeoutMs: 60000 });
      for (let i = 0; i < 10; i++) await client.elect("office-" + i, "paris", { ttlMs: 3600000 });
      for await (const _ of process.stdin);`;
    const args = ["--import", "tsx", "--input-type=module", "-e", program];
    let child: ChildProcess | undefined;
    const ended = new Promise((resolve) => {
      child = execFile(process.execPath, args, { timeout: 2 * hangTimeoutMs }, resolve);
    });
    await eventually("the holder polls its locks", hangTimeoutMs, () =>
      proxy.seen.some((request) => request.includes("read=local")),
    );
    child?.stdin?.end();
    assert.equal(await ended, null);
    assert.ok(!proxy.seen.some((request) => request.includes("/v1/watch")));
  });

  test("with keepProcessAlive, a program that awaits the signal of a leadership, a lock or a lease runs until it is aborted", async (t) => {
    const { places } = await servedCluster(t);
    // The timer that ends each handle does not hold the process itself.
    const program = `
      import { createClient } from ${JSON.stringify(new URL("../../epoxy-client/src/client.ts", import.meta.url).href)};
      const client = createClient({ endpoints: ["${places[0].apiUrl}"], token: "${adminToken}", timeoutMs: 60000 });
      const options = { ttlMs: 3600000, keepProcessAlive: true };
      const untilEnded = async (handle) => {
        setTimeout(handle.release ?? handle.revoke, 100).unref();
        await new Promise((resolve) => handle.signal.addEventListener("abort", resolve));
        console.log(handle.signal.reason.why);
      };
      await client.lease({ keepProcessAlive: "false" }).catch(({ name }) => console.log(name));
      await untilEnded(await client.elect("office", "paris", options));
      await client.lock("job", options, untilEnded);
      await untilEnded(await client.lease(options));`;
    const args = ["--import", "tsx", "--input-type=module", "-e", program];
    const ended = await new Promise((resolve) => {
      execFile(process.execPath, args, { timeout: 2 * hangTimeoutMs }, (...all) => resolve(all));
    });
    assert.deepEqual(ended.slice(0, 2), [null, "TypeError\nended\nended\nended\n"]);
  });
});

describe("a waiter", () => {
  test("and an observer leave a partitioned datacenter", async (t) => {
    const { cluster, at, connect, urlOf } = await stage(t);
    const leadership = await at(2).elect("primary", "paris", long);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    // Two clients, because each must find out by itself.
    const [standby, observer] = [1, 2].map(() => connect([proxy.url, urlOf(2), urlOf(3)])) as [
      Client,
      Client,
    ];
    const leaders = observe(observer, "primary");
    const elected = standby.elect("primary", "tokyo", { ...long, waitMs: 60_000 });
    await until(
      "both wait",
      () => proxy.seen.some((request) => request.endsWith("/acquire")) && leaders.length > 0,
    );
    await virtualClock.sleep(500);
    cluster.isolate(1);
    await leadership.release();
    await until(
      "the standby leads, and the observer knows",
      () => leaders.at(-1) === "tokyo",
      50_000,
    );
    assert.ok((await elected).token > leadership.token);
  });

  test("outlasts an outage that is longer than the client's timeout, and so does an observer", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const leadership = await at(2).elect("primary", "paris", long);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    const client = connect([proxy.url], { maxAttempts: 1 });
    const retries: RequestError[] = [];
    proxy.fault = () => 503;
    const leaders = observe(client, "primary");
    const elected = client.elect("primary", "tokyo", {
      ...long,
      onRetry: (error) => retries.push(error),
    });
    await until("it retries the grant", () => retries.length >= 3);
    proxy.fault = (request) => (/watch|acquire/.test(request) ? 429 : "none");
    await until("it retries the poll", () => retries.some(({ status }) => status === 429));
    proxy.fault = (request) => (request.includes("/v1/watch") ? 429 : "none");
    await leadership.release();
    assert.ok((await elected).isValid());
    await until("the observer knows", () => leaders.at(-1) === "tokyo");
  });

  test("ends with the outage's error after waitMs, and with a refusal at once", async (t) => {
    const { connect, urlOf } = await stage(t);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    const client = connect([proxy.url], { maxAttempts: 1 });
    proxy.fault = () => 429;
    const beganMs = virtualClock.monotonicMs();
    await assert.rejects(client.elect("primary", "tokyo", { waitMs: 1_000 }), {
      name: "NothingHappened",
      status: 429,
    });
    const waitedMs = virtualClock.monotonicMs() - beganMs;
    assert.ok(waitedMs >= 1_000 && waitedMs < 1_100, `after ${waitedMs} ms`);
    const once = { onRetry: (error: RequestError) => assert.fail(`retried ${error.message}`) };
    proxy.fault = () => 404;
    await assert.rejects(client.elect("primary", "tokyo", once), { code: "http404" });
    const stranger = connect([urlOf(1)], { token: "a-token-that-is-not-known" });
    await assert.rejects(stranger.elect("primary", "tokyo", once), { status: 401 });
    await assert.rejects(stranger.leader("primary", once).next(), { status: 401 });
    await assert.rejects(
      connect([urlOf(1)], { token: teamToken }).elect("primary", "tokyo", once),
      { status: 403 },
    );
  });

  test("does not wait for itself when the response to its write is lost", async (t) => {
    // The key is held at first, so that the grant does not acquire it.
    const { at, connect, urlOf } = await stage(t);
    const holder = await at(1).elect("primary", "tokyo", long);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    let polls = 0;
    proxy.fault = (request) =>
      request.endsWith("/acquire") && ++polls <= 2 ? "loseResponse" : "none";
    const elected = connect([proxy.url], { maxAttempts: 1 }).elect("primary", "paris", {
      ...long,
      waitMs: 30_000,
    });
    await until("it waits", () => polls > 0);
    await holder.release();
    const leadership = await elected;
    assert.deepEqual([leadership.token, leadership.isValid(), polls], [3, true, 3]);
  });

  test("is warned when the key has no lease and will never be free", async (t) => {
    const { at } = await stage(t);
    const client = at(1);
    await client.put("primary", "paris");
    const refusal = {
      code: "held",
      message: /without a lease/,
      details: { current: "paris", hasLease: false },
    };
    await assert.rejects(client.elect("primary", "tokyo", { waitMs: 0 }), refusal);
    const onRetry = (error: RequestError) => error.code === "held" && void client.delete("primary");
    assert.equal(await client.lock("primary", { onRetry }, () => "ran"), "ran");
  });

  test("leaves a dead connection to its only endpoint within 4 s", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const first = await at(2).elect("job", "first", long);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    let polls = 0;
    proxy.fault = (request) => (request.endsWith("/acquire") && polls++ === 0 ? "hold" : "none");
    const next = connect([proxy.url], { timeoutMs: 60_000 }).elect("job", "next", long);
    await until("it polls", () => polls > 0);
    const beganMs = virtualClock.monotonicMs();
    await Promise.all([first.release(), next]);
    assert.ok(virtualClock.monotonicMs() - beganMs < 4_000);
  });

  test("is refused a waitMs or ttlMs that is not a number", async (t) => {
    const client = (await stage(t)).at(1);
    await assert.rejects(client.elect("job", "a", { waitMs: Number.NaN }), {
      name: "TypeError",
      message: /waitMs .* not NaN/,
    });
    await assert.rejects(client.lease({ ttlMs: "15000" as never }), {
      name: "TypeError",
      message: /ttlMs .* type string/,
    });
    assert.equal(await client.get("job"), null);
  });
});

describe("a server of 0.7.0", () => {
  /** It lacks the path of the first request, and a field of the poll. */
  function oldServer(t: TestContext) {
    return virtualStub(t, ({ url }) =>
      url.endsWith("/acquire")
        ? { status: 400, body: { error: { code: "badRequest", unknownField: "limit" } } }
        : { status: 404, body: { error: { code: "notFound", path: url } } },
    );
  }

  test("is passed over for the next endpoint, also by a waiter", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const first = await at(1).elect("job", "first", long);
    const old = oldServer(t);
    const next = connect([old.url, urlOf(2)]).elect("job", "next", long);
    await until("it polls", () => old.seen.some(({ url }) => url.endsWith("/acquire")));
    await first.release();
    assert.ok((await next).token > first.token);
  });

  test("at every endpoint ends a call after one request to each, with the release in the error", async (t) => {
    const servers = [oldServer(t), oldServer(t)];
    const client = virtualClient(t, { endpoints: servers.map(({ url }) => url) });
    await assert.rejects(client.elect("job", "me"), {
      name: "NothingHappened",
      code: "serverTooOld",
      message: /newer than 0\.7\.0: upgrade the servers/,
    });
    const requests = servers.flatMap(({ seen }) =>
      seen.filter(({ url }) => url.startsWith("/v1/")),
    );
    assert.equal(requests.length, 2);
  });
});

describe("an observer", () => {
  test("learns after a gap that the leader is gone, even if the tombstone was purged", async (t) => {
    const { cluster, at } = await stage(t);
    const leadership = await at(2).elect("primary", "paris", long);
    const leaders = observe(at(1, 3), "primary");
    await until("it knows the leader", () => leaders.length > 0);
    cluster.isolate(1);
    await leadership.release();
    await cluster.propose(2, { kind: "forget", key: "primary" as Key, version: 2 });
    await until("it knows that there is none", () => leaders.length > 1);
    assert.deepEqual(leaders, ["paris", null]);
  });
});

describe("close", () => {
  test("resigns leaderships, ends waiters, and leaves plain leases to expire", async (t) => {
    const { at } = await stage(t);
    const client = at(1);
    const other = at(2);
    const leadership = await client.elect("primary", "paris", long);
    await client.put("worker", "paris", { lease: await client.lease(long) });
    await other.elect("taken", "tokyo", long);
    const waiter = assert.rejects(client.elect("taken", "paris", long), {
      name: "NothingHappened",
      code: "closed",
    });
    await client.close();
    assert.equal(await other.get("primary"), null);
    assert.equal((await lossOf(leadership)).why, "closed");
    await Promise.all([leadership.release(), waiter]);
    assert.equal((await other.get("worker"))?.value, "paris");
  });

  test("releases a lock only after its work has returned, and refuses other calls meanwhile", async (t) => {
    const { at } = await stage(t);
    const client = at(1);
    const other = at(2);
    let closing: Promise<void> | undefined;
    await client.lock("job", long, async ({ signal }) => {
      closing = client.close();
      assert.equal(signal.aborted, true);
      await assert.rejects(client.get("job"), { code: "closed" });
      await virtualClock.sleep(200);
      assert.notEqual(await other.get("job"), null);
    });
    await closing;
    assert.equal(await other.get("job"), null);
  });

  test("returns although the work awaits it, and then leaves the lock to expire", async (t) => {
    const { at } = await stage(t);
    const client = at(1);
    await client.lock("job", long, async () => {
      await client.close();
      assert.notEqual(await at(2).get("job"), null);
    });
  });
});

describe("a lease", () => {
  test("whose end or renewal was applied without a response has an unknown outcome", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    const client = connect([proxy.url], { maxAttempts: 2 });
    const one = await client.lease(long);
    const two = await client.lease(long);
    proxy.fault = () => "loseResponse";
    for (const call of [
      () => client.renewLease(one.id),
      () => client.revokeLease(one.id),
      () => two.revoke(),
    ])
      await assert.rejects(call, { name: "OutcomeUnknown" }, String(call));
    assert.deepEqual(
      [await at(2).renewLease(one.id), await at(2).renewLease(two.id)],
      [false, false],
    );
  });

  test("says why it is lost when renewals fail or find it revoked", async (t) => {
    const { at, connect, urlOf } = await stage(t);
    const proxy = await startFaultyProxy(t, urlOf(1), { network: virtualNetwork });
    proxy.fault = (request) => (request.endsWith("/renew") ? 403 : "none");
    const refused = await connect([proxy.url]).lease({ ttlMs: 9_000 });
    const revoked = await at(1).lease({ ttlMs: 20_000 });
    await at(2).revokeLease(revoked.id);
    await until("both are lost", () => refused.signal.aborted && revoked.signal.aborted);
    const { why, cause } = refused.signal.reason;
    assert.deepEqual([why, cause.status, revoked.signal.reason.why], ["expiring", 403, "revoked"]);
  });
});
