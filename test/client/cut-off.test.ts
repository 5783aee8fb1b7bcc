/** Watches at a datacenter that is cut off from its peers, but that the client still reaches. */
import assert from "node:assert/strict";
import { PassThrough, Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { withIo } from "../../cli/io.ts";
import { run } from "../../cli/run.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { removeMember } from "../../protocol/members.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { type VirtualServer, virtualServer } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
/** Enough for a server to miss its quorum, for 5 s of failed probes, and for the heartbeats. */
const MOVE_MS = 15_000;

/** Datacenter 4 is a learner if there are more datacenters than voters. */
async function stage(t: TestContext, { datacenters = 3, voters = datacenters } = {}) {
  const cluster = await formed(t, { datacenters, voters });
  if (datacenters > voters) await cluster.join(4);
  const servers = new Map<number, VirtualServer>();
  /** The datacenters whose servers report a full store. */
  const full = new Set<number>();
  const probes: number[] = [];
  /** How long each datacenter's server delays its responses to probes. */
  const probeDelaysMs = new Map<number, number>();
  for (let at = 1; at <= datacenters; at++) {
    const { replica, store } = cluster.process(at);
    const readyProblems = () => (full.has(at) ? [{ code: "storeFull", message: "" }] : []);
    const { limits, formats } = cluster;
    const server = await virtualServer(
      t,
      { limits, formats, replica, store, readyProblems },
      (app) =>
        app.addHook("onRequest", async ({ url }) => {
          if (!url.startsWith("/readyz")) return;
          probes.push(at);
          if (probeDelaysMs.has(at)) await sleep(probeDelaysMs.get(at));
        }),
    );
    servers.set(at, server);
  }
  const clientOf = (...order: number[]) =>
    virtualClient(t, { endpoints: order.map((at) => servers.get(at).url) });
  const writer = clientOf(2);
  await writer.put("k", "old");
  await sleep(1_000);
  return { cluster, servers, full, probes, probeDelaysMs, clientOf, writer };
}

/** Collects the value of each put, and the kind of each other event. */
function collect(events: AsyncIterable<{ event: string; data }>): string[] {
  const seen: string[] = [];
  void (async () => {
    for await (const { event, data } of events) seen.push(event === "put" ? data.value : event);
  })();
  return seen;
}

/** Takes a snapshot at each gap, and collects their values. */
function readSnapshots(client: Client): string[] {
  const values: string[] = [];
  void (async () => {
    while (values.length < 10) {
      const { entries, position } = await client.snapshot({ read: "local" });
      values.push(entries[0].value);
      for await (const { event } of client.watch({ after: position })) if (event === "gap") break;
    }
  })().catch((error) => values.push(error.code));
  return values;
}

const listed = async (client: Client) => (await client.list({ read: "local" })).entries[0].value;

for (const [role, first, datacenters] of [
  ["voter", 1, 3],
  ["learner", 4, 4],
] as const)
  test(`CLIENT 9b: watches and then local reads leave a ${role} that is cut off`, async (t) => {
    const { cluster, clientOf, writer } = await stage(t, { datacenters, voters: 3 });
    const client = clientOf(first, 2, 3);
    const events = collect(client.watch());
    const batches = collect(client.watchBatches());
    await sleep(MOVE_MS);
    assert.deepEqual([events, batches], [[], []]);
    cluster.isolate(first);
    await writer.put("k", "new");
    await sleep(MOVE_MS);
    assert.equal(await listed(client), "new");
    assert.equal((await client.snapshot({ read: "local" })).entries[0].value, "new");
    await writer.put("k", "newer");
    await sleep(1_000);
    assert.deepEqual(events, ["gap", "newer"]);
    assert.deepEqual(batches, ["gap", "batch"]);

    cluster.heal();
    await sleep(MOVE_MS);
    assert.deepEqual(events, ["gap", "newer"], "the watch does not return");
    cluster.isolate(first);
    await client.put("k", "newest");
    assert.equal(await listed(client), "newer", "local reads have returned");
  });

test("CLIENT 9b: a watch and local reads pass over another endpoint of the minority", async (t) => {
  const { cluster, clientOf, writer } = await stage(t, { datacenters: 5 });
  const client = clientOf(1, 3, 2);
  const events = collect(client.watch());
  await sleep(1_000);
  for (const at of [1, 3]) cluster.isolate(at);
  await writer.put("k", "new");
  await sleep(MOVE_MS);
  assert.equal(await listed(client), "new");
  await writer.put("k", "newer");
  await sleep(1_000);
  assert.deepEqual(events, ["gap", "newer"]);
});

test("CLIENT 9b: short partitions cause no gap, although a write has failed over", async (t) => {
  const { cluster, clientOf } = await stage(t);
  const client = clientOf(1, 2, 3);
  const events = collect(client.watch());
  for (const ms of [4_500, 6_000, 4_500]) {
    await sleep(MOVE_MS);
    cluster.isolate(1);
    await Promise.all([client.put("k", `${ms}`), sleep(ms).then(cluster.heal)]);
  }
  await sleep(MOVE_MS);
  assert.deepEqual(events, ["4500", "6000", "4500"]);
});

test("CLIENT 9b: a slow consumer gets its backlog before the gap", async (t) => {
  const { cluster, clientOf, writer } = await stage(t);
  const client = clientOf(1, 2, 3);
  const other = collect(client.watch());
  const slow = client.watch({ gapFirst: true });
  await slow.next();
  // Heartbeats come between the changes.
  for (const value of ["a", "b"]) await sleep(4_000).then(() => writer.put("k", value));
  await sleep(1_000);
  cluster.isolate(1);
  while (!other.includes("gap")) await sleep(100);
  const events = collect(slow);
  await sleep(MOVE_MS);
  assert.deepEqual(events, ["a", "b", "gap"]);
});

test("CLIENT 9b: a watch stays while no endpoint is ready, and leaves once one is", async (t) => {
  const { cluster, clientOf } = await stage(t);
  const events = collect(clientOf(1, 2, 3).watch());
  await sleep(1_000);
  for (const at of [1, 2]) cluster.isolate(at);
  await sleep(2 * MOVE_MS);
  assert.deepEqual(events, []);
  cluster.heal();
  cluster.isolate(1);
  await sleep(MOVE_MS);
  assert.deepEqual(events, ["gap"]);
});

for (const first of [1, 4])
  test(`CLIENT 9b: a full store at a ${first === 4 ? "learner" : "voter"} moves no watch`, async (t) => {
    const { full, clientOf, writer } = await stage(t, { datacenters: 4, voters: 3 });
    const events = collect(clientOf(first, 2).watch());
    full.add(first);
    await sleep(MOVE_MS);
    await writer.put("k", "new");
    await sleep(1_000);
    assert.deepEqual(events, ["new"]);
  });

test("CLIENT 9b: a watch leaves for a datacenter whose store is full", async (t) => {
  const { cluster, full, clientOf, writer } = await stage(t);
  const values = readSnapshots(clientOf(1, 2));
  await sleep(1_000);
  for (const at of [1, 2, 3]) full.add(at);
  cluster.isolate(1);
  await writer.put("k", "new");
  await sleep(MOVE_MS);
  assert.deepEqual(values, ["old", "new"]);
});

for (const isLate of [false, true])
  test(`CLIENT 9c: a reader that begins ${isLate ? "during" : "before"} a partition takes one more snapshot`, async (t) => {
    const { cluster, clientOf } = await stage(t);
    const client = clientOf(1, 2, 3);
    const early = isLate ? null : readSnapshots(client);
    await sleep(1_000);
    cluster.isolate(1);
    await client.put("k", "new");
    const values = early ?? readSnapshots(client);
    await sleep(2 * MOVE_MS);
    assert.deepEqual(values, ["old", "new"]);
  });

test("CLIENT 9c: snapshots follow a watch that leaves a removed learner, or is refused there", async (t) => {
  const { cluster, clientOf, writer } = await stage(t, { datacenters: 4, voters: 3 });
  const early = readSnapshots(clientOf(4, 2));
  await sleep(1_000);
  await cluster.replica(1).changeMembers((now) => removeMember(now, 4).members, 5_000);
  await sleep(3_000);
  await writer.put("k", "new");
  const late = readSnapshots(clientOf(4, 2));
  await sleep(MOVE_MS);
  assert.deepEqual(early, ["old", "new"]);
  assert.deepEqual(late, ["old", "new"]);
});

test("CLIENT 9c: local reads prefer the minority to endpoints that do not respond", async (t) => {
  const { cluster, servers, clientOf } = await stage(t);
  const client = clientOf(3, 1, 2);
  servers.get(3).isListening = false;
  const events = collect(client.watch());
  await sleep(1_000);
  cluster.isolate(1);
  await sleep(MOVE_MS);
  assert.deepEqual(events, ["gap"]);
  for (const at of [3, 2]) Object.assign(servers.get(at), { isListening: true, isPaused: true });
  await listed(client);
  const startMs = virtualClock.monotonicMs();
  assert.equal(await listed(client), "old");
  assert.ok(virtualClock.monotonicMs() - startMs < 100);
});

test("CLIENT 9b: watches share their probes, and some need none", async (t) => {
  const { cluster, probes, clientOf } = await stage(t);
  const [alone, caching, busy] = [clientOf(1), clientOf(1, 2), clientOf(1, 2)];
  collect(alone.watch());
  await caching.cache("");
  collect(caching.watch({ progress: true }));
  await sleep(10_000);
  assert.deepEqual(probes, []);

  await caching.close();
  for (let i = 0; i < 20; i++) await sleep(170).then(() => collect(busy.watch()));
  probes.length = 0;
  await sleep(10_000);
  assert.ok(probes.length > 0 && probes.length <= 5, `${probes.length} probes in 10 s`);

  for (const at of [1, 2]) cluster.isolate(at);
  probes.length = 0;
  await sleep(20_000);
  assert.ok(probes.length <= 22, `${probes.length} probes in 20 s without a quorum`);

  await busy.close();
  probes.length = 0;
  await sleep(10_000);
  assert.deepEqual(probes, []);
});

test("CLIENT 9b: a slow probe of a watch moves no writes or local reads", async (t) => {
  const { servers, probeDelaysMs, clientOf } = await stage(t);
  servers.get(1).isListening = false;
  probeDelaysMs.set(3, 100);
  const client = clientOf(1, 2, 3);
  const ownerOfWrite = async () => (await client.put("k", "new")).instance.split(".")[0];
  const before = await ownerOfWrite();
  collect(client.watch());
  await sleep(2_000);
  probeDelaysMs.set(2, 200);
  await sleep(5_000);
  assert.deepEqual([before, await ownerOfWrite()], ["2", "2"]);
});

test("epoxy watch leaves a datacenter that is cut off", async (t) => {
  const { cluster, servers, writer } = await stage(t);
  const output = new PassThrough();
  let client: Client;
  const io = {
    stdin: Readable.from([]),
    stdout: output,
    stderr: output,
    env: {},
    createClient: (options) => (client = virtualClient(t, options)),
  };
  const api = [...servers.values()].map(({ url }) => url).join();
  const running = withIo(io, () => run(["--api", api, "watch"]));
  while (client === undefined) await sleep(100);
  await sleep(1_000);
  cluster.isolate(1);
  await sleep(MOVE_MS);
  await writer.put("k", "new");
  await sleep(1_000);
  await client.close();
  await running;
  assert.match(String(output.read()), /list the keys again\nput\tk\tnew\t/);
});
