/** PROPOSAL 53c: which requests an overdue instance holds back, and for how long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { applyWrites } from "../../proposals/core/context.ts";
import { createBackpressure } from "../../proposals/write/backpressure.ts";
import { instanceName } from "../../protocol/ids.ts";
import { putInstance } from "../../protocol/instance.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const { sleep } = virtualClock;
const add = (key) => ({ kind: "add", key, delta: 1n });
/** Above the base of step 63 in this cluster. */
const OVERDUE_MS = 400;

/**
 * A cluster in which `stall` leaves an instance of datacenter 2 undecided at datacenter 1 until it
 * is released.
 */
async function stalling(t) {
  const { cluster, urlOf } = await virtualDatacenters(t);
  // A hedge would fetch the stalled instance from datacenter 3.
  cluster.limits.hedgeAfterMs = 1e9;
  const stalled = new Set();
  let isStalling = false;
  cluster.intercept(({ from, to, request }) => {
    if (isStalling && from === 2 && request.kind === "preAccept") stalled.add(request.id);
    if (request.kind === "preAccept") return "deliver";
    const ids = request.ids ?? [request.id];
    return (to === 1 || from === 1) && ids.some((id) => stalled.has(id)) ? "lost" : "deliver";
  });
  async function stall(command) {
    isStalling = true;
    const { instance } = await cluster.propose(2, command);
    isStalling = false;
    await sleep(10);
    return () => stalled.delete(instance);
  }
  return { cluster, urlOf, stall };
}

test("a held-back write is proposed once the overdue instance is executed, and never after its timeout", async (t) => {
  const { cluster, stall } = await stalling(t);
  const release = await stall(set("hot", "stalled"));
  const first = cluster.propose(1, set("hot", "first"));
  await sleep(OVERDUE_MS);
  const patient = cluster.propose(1, set("hot", "patient"));
  await assert.rejects(cluster.propose(1, set("hot", "impatient"), 200), {
    code: "notReady",
    message:
      /^instance 2\.\d+, an earlier proposal on these keys, did not finish in time.*nothing was proposed$/,
  });
  assert.equal(await cluster.read(3, "hot"), "first");
  release();
  await Promise.all([first, patient]);
  await sleep(1_000);
  assert.equal(await cluster.read(3, "hot"), "patient");
  assert.equal((await cluster.replica(3).read("hot", "local", 1_000)).version, 3);
});

test("requests that do not conflict with the overdue instance pass, also from the same batch", async (t) => {
  const { cluster, stall } = await stalling(t);
  const release = await stall(add("counter"));
  const first = cluster.propose(1, { kind: "get", key: "counter" });
  await sleep(OVERDUE_MS);
  const commands = [set("counter", "0"), set("cold", "v"), set("other", "v")];
  assert.deepEqual(
    await Promise.all(commands.map((command) => codeOf(cluster.propose(1, command, 100)))),
    ["notReady", "none", "none"],
  );
  release();
  await first;
});

test("a request is not held back by an instance that became a dependency after it arrived", async (t) => {
  const { cluster, stall } = await stalling(t);
  const releaseA = await stall(set("a", "stalled"));
  const writes = [cluster.propose(1, set("a", "first"))];
  await sleep(OVERDUE_MS);
  writes.push(
    cluster.replica(1).propose({
      commands: [set("a", "both"), set("b", "both")],
      idempotencyKey: null,
      timeoutMs: 30_000,
    }),
  );
  await sleep(10);
  const releaseB = await stall(set("b", "stalled"));
  writes.push(cluster.propose(1, set("b", "first")));
  await sleep(OVERDUE_MS);
  releaseA();
  await writes[0];
  await sleep(100);
  assert.equal(await cluster.read(3, "b"), "both");
  releaseB();
  await Promise.all(writes);
});

test("a client whose write was held back until its timeout fails over to a datacenter that can execute it", async (t) => {
  const { cluster, urlOf, stall } = await stalling(t);
  const release = await stall(set("hot", "stalled"));
  const first = cluster.propose(1, set("hot", "first"));
  await sleep(OVERDUE_MS);
  const client = virtualClient(t, { endpoints: [urlOf(1), urlOf(3)], timeoutMs: 2_000 });
  const codes = [
    await codeOf(client.put("hot", "held")),
    await codeOf(client.put("hot", "elsewhere")),
  ];
  release();
  await first;
  assert.deepEqual(codes, ["notReady", "none"]);
});

test("writes that are held back do not make their client throttle its writes to other keys", async (t) => {
  const { cluster, urlOf, stall } = await stalling(t);
  const release = await stall(set("hot", "stalled"));
  const first = cluster.propose(1, set("hot", "first"));
  await sleep(OVERDUE_MS);
  const client = virtualClient(t, { endpoints: [urlOf(1)], timeoutMs: 1_000 });
  const writeHot = () =>
    Promise.all(Array.from({ length: 20 }, () => codeOf(client.put("hot", "held"))));
  await writeHot();
  const held = writeHot();
  await sleep(10);
  const cold = await codeOf(client.put("cold", "v", { timeoutMs: 500 }));
  await held;
  release();
  await first;
  assert.equal(cold, "none");
});

test("a held-back write fails at once when its server stops", async (t) => {
  const { cluster, stall } = await stalling(t);
  await stall(set("hot", "stalled"));
  const first = codeOf(cluster.propose(1, set("hot", "first")));
  await sleep(OVERDUE_MS);
  const held = codeOf(cluster.propose(1, set("hot", "held")));
  await sleep(100);
  const startMs = virtualClock.monotonicMs();
  await cluster.process(1).stop();
  assert.deepEqual(await Promise.all([first, held]), ["outcomeUnknown", "notReady"]);
  assert.ok(virtualClock.monotonicMs() - startMs < 5_000);
});

test("a submit needs one rerun, however many of its overdue dependencies another server has executed", async (t) => {
  const cluster = await formed(t);
  const ids = [];
  for (let i = 0; i <= cluster.limits.transactionAttempts; i++)
    ids.push((await cluster.propose(1, set("hot", "v"))).instance);
  const records = await cluster.process(1).store.read("instance", ids.map(instanceName));
  const disk = createMemoryDisk();
  const [own, other] = ["own", "other"].map((processId) => openMemoryStore({ disk, processId }));
  await own.transact((tx) =>
    applyWrites(
      tx,
      records.map((record) => putInstance({ ...record, executed: false })),
    ),
  );
  await other.transact((tx) => applyWrites(tx, records.map(putInstance)));

  const backpressure = createBackpressure({
    clock: virtualClock,
    limits: cluster.limits,
    executed: new Set(),
    identity: { replica: null },
  });
  backpressure.submitted({ explicit: ids });
  await sleep(OVERDUE_MS);
  assert.equal(
    await own.transact((tx) =>
      backpressure.overdue(tx, { explicit: ids }, virtualClock.monotonicMs()),
    ),
    null,
  );
  assert.equal(own.stats().lostRaces, 1);
});
