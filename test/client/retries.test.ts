/** How long a call is retried, which error ends it, and which responses it trusts. */

import assert from "node:assert/strict";
import { once } from "node:events";
import net, { type AddressInfo, type NetConnectOpts } from "node:net";
import { test } from "node:test";
import {
  type ClientOptions,
  NothingHappened,
  OutcomeUnknown,
} from "../../epoxy-client/src/client.ts";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { retryAfterMs } from "../../epoxy-client/src/transport/retry-after.ts";
import { createRetryOrder } from "../../epoxy-client/src/transport/retry-order.ts";
import { type Reply, startStub } from "../cli/api-stub.ts";
import { steadyClient, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualStub } from "../support/virtual-servers.ts";

type Ending = { after(run: () => unknown): void };
const noQuorum: Reply = {
  status: 503,
  body: { error: { code: "noQuorum", message: "too few voters" } },
};
const written: Reply = {
  status: 200,
  body: { version: 1, instance: "1.7", results: [{ ok: true, version: 1 }] },
};

async function stubAt(t: Ending, respond: (count: number) => Reply) {
  let count = 0;
  const stub = await startStub(() => respond(count++));
  t.after(() => stub.close());
  return stub;
}
function clientOf(t: Ending, options: ClientOptions) {
  const client = steadyClient(options);
  t.after(() => client.close());
  return client;
}

test("a call outlives a restart of its only server, however many attempts that takes", async (t) => {
  const { url, seen } = virtualStub(t, () => (seen.length <= 12 ? noQuorum : written));
  const client = virtualClient(
    t,
    { endpoints: [url] },
    { runtime: { ...virtualRuntime(t), random: () => 0 } },
  );
  assert.equal((await client.put("k", "v")).version, 1);
  assert.equal(seen.length, 13);
});

test("the backoff between rounds has random jitter", async (t) => {
  const durationAt = async (draw: number) => {
    const { url, seen } = virtualStub(t, () => (seen.length <= 3 ? noQuorum : written));
    const random = t.mock.fn(() => draw);
    const startMs = virtualClock.monotonicMs();
    await virtualClient(t, { endpoints: [url] }, { runtime: { ...virtualRuntime(t), random } }).put(
      "k",
      "v",
    );
    assert.deepEqual([seen.length, random.mock.callCount()], [4, 3]);
    return virtualClock.monotonicMs() - startMs;
  };
  const leastMs = await durationAt(0);
  const halfMs = await durationAt(0.5);
  assert.ok(leastMs < 25, `the lowest draw adds no wait, but the call took ${leastMs} ms`);
  // The backoff doubles from 50 ms.
  assert.ok(Math.abs(halfMs - leastMs - (50 + 100 + 200) / 2) < 5, `${halfMs} ms`);
});

test("an endpoint that hangs leaves time to try the next", async (t) => {
  const hanging = virtualStub(t, () => written);
  const healthy = virtualStub(t, () => written);
  hanging.isPaused = true;
  const client = virtualClient(t, { endpoints: [hanging.url, healthy.url], timeoutMs: 6_000 });
  assert.equal((await client.put("k", "v")).instance, "1.7");
  assert.deepEqual([hanging.seen.length, healthy.seen.length], [0, 1]);
});

test("stops retrying after maxAttempts", async (t) => {
  const { url, seen } = await stubAt(t, () => noQuorum);
  await assert.rejects(clientOf(t, { endpoints: [url], maxAttempts: 3 }).put("k", "v"), {
    code: "noQuorum",
  });
  assert.equal(seen.length, 3);
});

test("reports noQuorum in preference to the errors of unreachable datacenters", async (t) => {
  const { url } = virtualStub(t, () => noQuorum);
  const gone = "http://down.test";
  for (const endpoints of [
    [url, gone],
    [gone, url],
  ]) {
    const pending = virtualClient(t, { endpoints, timeoutMs: 1_000 }).put("k", "v");
    await assert.rejects(
      pending,
      (thrown) => thrown instanceof NothingHappened && thrown.code === "noQuorum",
    );
  }
});

test("another program's response is a failure: a write may have happened, a read has failed", async (t) => {
  const page = { "content-type": "text/html" };
  const bodies: Reply[] = [
    { status: 200, body: "<!doctype html>Sign in", headers: page },
    { status: 200, body: "", headers: page },
    { status: 200, body: { up: true } },
    { status: 200, body: "null" },
  ];
  for (const body of bodies) {
    const { url } = virtualStub(t, () => body);
    const client = virtualClient(t, { endpoints: [url], maxAttempts: 2 });
    const says = (kind: typeof NothingHappened | typeof OutcomeUnknown) => (thrown: unknown) =>
      thrown instanceof kind && thrown.message.startsWith(`${url} does not respond as Epoxy does`);
    for (const key of ["k", "a/b"]) {
      const writes = [
        () => client.put(key, "v"),
        () => client.delete(key),
        () => client.add(key, 1),
        () => client.reserve(key, "me"),
      ];
      for (const write of writes) await assert.rejects(write, says(OutcomeUnknown));
      for (const read of [() => client.get(key), () => client.getReservation(key)])
        await assert.rejects(read, says(NothingHappened));
    }
    for (const read of [() => client.list(), () => client.cluster(), () => client.instance("1.7")])
      await assert.rejects(read, says(NothingHappened));
    await assert.rejects(client.removeReplica(3), says(OutcomeUnknown));
    await assert.rejects(client.watch().next(), says(NothingHappened));
    // The client fails over to another datacenter.
    const { url: right } = virtualStub(t, () => written);
    assert.equal((await virtualClient(t, { endpoints: [url, right] }).put("k", "v")).version, 1);
  }
});

test("the error for a redirect names its target", async (t) => {
  const { url } = await stubAt(t, () => ({
    status: 301,
    headers: { location: "https://epoxy.example/v1" },
  }));
  await assert.rejects(clientOf(t, { endpoints: [url] }).get("k"), {
    message: /responded with 301 and redirects to https:\/\/epoxy.example\/v1/,
  });
});

test("parses Retry-After as seconds, or as a date relative to the Date header", () => {
  const date = "Sun, 06 Nov 1994 08:49:07 GMT";
  const cases: [Record<string, string>, number | null][] = [
    [{ "retry-after": "30" }, 30_000],
    [{ "retry-after": "Sun, 06 Nov 1994 08:49:37 GMT", date }, 30_000],
    [{ "retry-after": "Sunday, 06-Nov-94 08:49:37 GMT", date }, 30_000],
    [{ "retry-after": "Sun Nov  6 08:49:37 1994", date }, 30_000],
    [{ "retry-after": "Sun, 06 Nov 1994 08:49:37 GMT" }, 0],
    [{ "retry-after": "soon", date }, null],
    [{ "retry-after": "-1", date }, null],
    [{ date }, null],
  ];
  for (const [headers, ms] of cases)
    assert.equal(retryAfterMs(headers), ms, JSON.stringify(headers));
});

test("Retry-After is honoured, as far as the timeout of the call allows", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let nowMs = 0;
  t.mock.method(performance, "now", () => nowMs);
  const pass = async (ms: number) => {
    nowMs += ms;
    t.mock.timers.tick(ms);
    await null;
  };
  const { signal: closed } = new AbortController();
  const turns = createRetryOrder(systemRuntime, {
    order: () => ["a", "b"],
    timeoutMs: 10_000,
    isOnce: false,
    signal: undefined,
    closed,
  });
  assert.equal((await turns.next())?.url, "a");
  turns.postpone("a", 4_000);
  assert.equal((await turns.next())?.url, "b");
  const next = async () => {
    let turn: Awaited<ReturnType<typeof turns.next>> | undefined;
    void turns.next().then((each) => (turn = each));
    for (await null; turn === undefined; await null) await pass(50);
    return turn?.url;
  };
  while (nowMs < 3_000) assert.equal(await next(), "b");
  while ((await next()) !== "a") assert.ok(nowMs < 6_000);
  assert.ok(nowMs >= 4_000, `sent at ${nowMs}`);
  // From here on each Retry-After is longer than the remaining time.
  const times: number[] = [];
  for (let url = await next(); url !== undefined; url = await next()) {
    turns.postpone(url, 60_000);
    times.push(nowMs);
  }
  assert.ok(times.length <= 4 && Number(times.at(-1)) >= 9_000, `sent at ${times}`);
  assert.ok(nowMs < 9_500, "and the last attempt is early enough for a response");
});

test("a call's timeout also applies during the TLS handshake", async (t) => {
  // It never responds to the TLS handshake.
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  const sockets = new Set<net.Socket>();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => undefined)));
  t.after(() => sockets.forEach((socket) => void socket.destroy()));
  const client = clientOf(t, {
    endpoints: [`https://127.0.0.1:${(server.address() as AddressInfo).port}`],
  });
  await assert.rejects(
    client.put("k", "v", { timeoutMs: 50 }),
    (thrown) =>
      thrown instanceof NothingHappened &&
      thrown.code === "unreachable" &&
      /no response in \d\d ms/.test(thrown.message),
    "the call's own timeout ends it, and not the connect timeout of 3 s",
  );
});

test("the client tries each address of a host for one second", async (t) => {
  const made: NetConnectOpts[] = [];
  const connect = net.connect;
  t.mock.method(net, "connect", (options: NetConnectOpts) => {
    made.push(options);
    return connect(options);
  });
  const { url } = await stubAt(t, () => written);
  await clientOf(t, { endpoints: [url] }).put("k", "v");
  assert.equal(made.length, 1);
  for (const options of made)
    assert.deepEqual(
      [options],
      [{ ...options, autoSelectFamily: true, autoSelectFamilyAttemptTimeout: 1_000 }],
    );
});
