/**
 * Hedging is on by default, so it must keep what a program can rely on without it (spec/CLIENT.md).
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualStub } from "../support/virtual-servers.ts";
import { hedgingStage, sleep, timeOf } from "./hedging-stage.ts";

test("CLIENT 1: a late first read does not pin the client to the cluster of another endpoint", async (t) => {
  const { connect, servers, before, other } = await hedgingStage(t);
  const old = virtualStub(t, () => ({
    status: 200,
    headers: { "epoxy-cluster": "old" },
    body: { key: "k", value: "old", version: 1 },
  }));
  const client = connect({ endpoints: [servers[0].url, old.url] });
  before[1] = () => sleep(700);
  const found = await client.get("k");
  await client.put("k", "new");
  assert.deepEqual([found, (await other.get("k"))?.value], [null, "new"]);
});

test("CLIENT 5: a call fails over to an endpoint that has recovered since its hedge failed", async (t) => {
  const { warm, servers } = await hedgingStage(t);
  const client = await warm();
  servers[0].isPaused = true;
  servers[1].isListening = false;
  void sleep(3_990).then(() => (servers[1].isListening = true));
  assert.equal((await client.get("k", { timeoutMs: 6_000 })).value, "v");
});

for (const [name, read] of Object.entries({
  get: (client) => client.get("n"),
  list: (client) => client.list(),
}))
  test(`CLIENT 7a: local reads do not go back in time after a hedged ${name}`, async (t) => {
    const { warm, faults, other } = await hedgingStage(t);
    const client = await warm();
    faults.slow();
    await other.put("n", "new");
    await read(client);
    const prefix = { prefix: "n", read: "local" };
    const [found, page, count] = await Promise.all([
      client.get("n", { read: "local" }),
      client.list(prefix),
      client.count(prefix),
    ]);
    assert.deepEqual(
      [found, page.entries, count],
      [{ key: "n", value: "new", version: 1 }, [found], 1],
    );
    await sleep(5_000);
    assert.ok(
      (await timeOf(client.list({ read: "local" }))) < 20,
      "they take no round trip once the datacenter has had time to catch up",
    );
  });

test("CLIENT 7a: a local read after a hedged one succeeds in time without a quorum, and obeys its signal", async (t) => {
  const { warm, faults, servers } = await hedgingStage(t);
  const client = await warm();
  faults.partitioned();
  await client.get("k");
  servers[1].isPaused = true;
  assert.ok((await timeOf(client.get("k", { read: "local", timeoutMs: 100 }))) < 100);
  const stop = new AbortController();
  const aborted = assert.rejects(client.list({ read: "local", signal: stop.signal }), {
    name: "NothingHappened",
    code: "aborted",
  });
  stop.abort();
  assert.ok((await timeOf(aborted)) < 10);
  assert.equal(await client.count({ read: "local" }), 2);
});

/** Delays the first server until a `leader` call in the background has left it. */
async function moveByWaiter(client, before): Promise<void> {
  before[1] = () => sleep(600);
  await client.leader("primary").next();
  before[1] = null;
}

test("CLIENT 7a: a client lists its own writes when an observer moves it, and when it returns", async (t) => {
  const { cluster, warm, before, sent } = await hedgingStage(t);
  const client = await warm();
  cluster.intercept(({ from, to, request }) =>
    from + to === 3 || request.kind === "downloadInstances" ? 900 : "deliver",
  );
  await client.put("own/first", "v");
  await moveByWaiter(client, before);
  const writtenAt = new Set();
  for (let count = 1; count < 30; count++) {
    assert.equal(await client.count({ prefix: "own/", read: "local" }), count);
    await sleep(200);
    await client.put(`own/${count}`, "v");
    writtenAt.add(sent.at(-1));
  }
  assert.deepEqual([...writtenAt], [2, 1]);
});

test("CLIENT 7a: a watch loses no event when an observer moves the client", async (t) => {
  const { warm, before, sent } = await hedgingStage(t);
  const client = await warm();
  const events = client.watch({ key: "k", gapFirst: true });
  await events.next();
  await moveByWaiter(client, before);
  await client.put("k", "new");
  assert.deepEqual([sent.at(-1), (await events.next()).value.event], [2, "put"]);
});
