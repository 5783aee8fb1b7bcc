/** A process that is frozen between invocations, as a serverless function is. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sleepBy } from "../../epoxy-client/src/core/waiting.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;

/**
 * A client whose timers and streams stop during `freeze`. As in Node, its overdue timers then run
 * before its streams are read.
 */
async function stage(t, options = {}) {
  const requests = [];
  const { cluster, servers, urlOf } = await virtualDatacenters(t);
  const awake = virtualRuntime(t);
  let overdue = null;
  let readable = Promise.resolve();
  const after = (ms, then) => {
    let isCancelled = false;
    const run = () => isCancelled || then();
    const cancel = awake.after(ms, () => (overdue === null ? run() : overdue.push(run)));
    return () => {
      isCancelled = true;
      cancel();
    };
  };
  const runtime = { ...awake, after, sleep: sleepBy(after) };
  const network = virtualAgent(awake);
  async function* whileAwake(body) {
    try {
      for await (const piece of body) yield readable.then(() => piece);
    } finally {
      await readable;
    }
  }
  const agent = {
    ...network,
    dispatch(request, progress) {
      requests.push(request.url);
      return network.dispatch(request, progress);
    },
    async openStream(request) {
      requests.push(request.url);
      const { body, ...head } = await network.openStream(request);
      return { ...head, body: Object.assign(whileAwake(body), { bytes: body.bytes }) };
    },
  };
  /** @param lagMs how much longer the network takes to return */
  async function freeze(ms, { lagMs = 0, during = () => {} } = {}) {
    let resume = () => {};
    readable = new Promise((resolve) => {
      resume = resolve;
    });
    overdue = [];
    await during();
    await sleep(ms);
    const timers = overdue;
    overdue = null;
    for (const run of timers) run();
    if (lagMs > 0) await sleep(lagMs);
    resume();
  }
  const endpoints = [urlOf(1), urlOf(2)];
  const client = virtualClient(t, { endpoints, hedge: "off", ...options }, { runtime, agent });
  const elsewhere = () => requests.filter((url) => !url.startsWith(urlOf(1)));
  return { cluster, servers, client, freeze, requests, elsewhere };
}

for (const [how, lagMs, isReset] of [
  ["its events are waiting", 0, false],
  ["its network returns later", 200, false],
  ["its connections were reset", 0, true],
])
  test(`after a pause, a cache and a leader's follower keep their datacenter if ${how}`, async (t) => {
    const { cluster, servers, client, freeze, elsewhere } = await stage(t);
    const cache = await client.cache("n");
    let leader = null;
    void (async () => {
      for await (leader of client.leader("n", { onRetry: assert.ifError }));
    })();
    await sleep(300);
    for (const value of ["1", "2"]) {
      const during = async () => {
        if (isReset) servers[0].resetConnections();
        await cluster.propose(1, set("n", value));
      };
      await freeze(8_000, { lagMs, during });
      await client.put("visit", "x");
      await sleep(300);
      assert.deepEqual([cache.get("n")?.value, leader, elsewhere()], [value, value, []]);
    }
  });

test("a watch whose events are waiting after a pause does not probe its server", async (t) => {
  const { client, freeze, requests } = await stage(t);
  void client.watch({ key: "quiet" }).next();
  await sleep(300);
  await freeze(8_000);
  await sleep(300);
  assert.equal(requests.length, 1, requests.join());
});

test("a pause while a watch reconnects does not count as a minute without any datacenter", async (t) => {
  const { servers, client, freeze } = await stage(t);
  const listen = (isListening) => {
    for (const server of servers) server.isListening = isListening;
  };
  const events = client.watch({ key: "k", gapFirst: true });
  await events.next();
  const next = events.next().then(
    () => "resumed",
    (error) => error,
  );
  listen(false);
  servers[0].resetConnections();
  await sleep(10);
  await freeze(70_000);
  await sleep(100);
  listen(true);
  await client.put("k", "v");
  assert.equal(await next, "resumed");
});

test("a cache that is paused again and again still leaves a partitioned datacenter", async (t) => {
  const { cluster, client, freeze } = await stage(t);
  const cache = await client.cache("n");
  cluster.isolate(1);
  await cluster.propose(2, set("n", "new"));
  for (let invocation = 0; invocation < 8 && cache.get("n") === null; invocation++) {
    await freeze(8_000);
    await sleep(500);
  }
  assert.equal(cache.get("n")?.value, "new");
});

test("a lock is checked although the timers of an earlier lock were dropped", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const awake = virtualRuntime(t);
  let request = 0;
  const after = (ms, then) => {
    const owner = request;
    return awake.after(ms, () => owner === request && then());
  };
  const client = virtualClient(
    t,
    { endpoints: [urlOf(1)] },
    { runtime: { ...awake, after, sleep: sleepBy(after) }, agent: virtualAgent(awake) },
  );
  await client.lock("job", () => {});
  request++;
  const locking = client.lock("job", async () => {
    await cluster.propose(1, { kind: "delete", key: "job" });
    await sleep(1_500);
  });
  await assert.rejects(locking, { why: "deleted" });
});
