/** PROPOSAL 53c: which requests an overdue instance holds back, and for how long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set } from "../support/virtual-cluster.ts";

const { sleep } = virtualClock;
const add = (key) => ({ kind: "add", key, delta: 1n });
/** Above the base of step 63 in this cluster. */
const OVERDUE_MS = 400;

/** A cluster in which `stall` leaves an instance of datacenter 2 undecided at datacenter 1 until it is released. */
async function stalling(t) {
  const cluster = await formed(t);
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
  return { cluster, stall };
}

test("a held-back write is proposed once the overdue instance is executed, and never after its timeout", async (t) => {
  const { cluster, stall } = await stalling(t);
  const release = await stall(set("hot", "stalled"));
  const first = cluster.propose(1, set("hot", "first"));
  await sleep(OVERDUE_MS);
  const patient = cluster.propose(1, set("hot", "patient"));
  await assert.rejects(cluster.propose(1, set("hot", "impatient"), 200), {
    code: "overloaded",
    message: /^instance 2\.\d+, an earlier proposal on these keys, did not finish in time.*nothing was proposed$/,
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
  assert.deepEqual(await Promise.all(commands.map((command) => codeOf(cluster.propose(1, command, 100)))), ["overloaded", "none", "none"]);
  release();
  await first;
});

test("a request is not held back by an instance that became a dependency after it arrived", async (t) => {
  const { cluster, stall } = await stalling(t);
  const releaseA = await stall(set("a", "stalled"));
  const writes = [cluster.propose(1, set("a", "first"))];
  await sleep(OVERDUE_MS);
  writes.push(cluster.replica(1).propose({ commands: [set("a", "both"), set("b", "both")], idempotencyKey: null, timeoutMs: 30_000 }));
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
