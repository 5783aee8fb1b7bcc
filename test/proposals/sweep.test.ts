/** Which replica finishes an instance, and when: PROPOSAL "sweep". */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
import { formed, type Process, set, until } from "../support/virtual-cluster.ts";

describe("an instance that holds up others", () => {
  test("63: without a hedge, is left to a reachable owner, also by another process of the owner's replica", async (t) => {
    const cluster = await formed(t, { limits: { hedgeAfterMs: 1e9 } });
    const [leading] = cluster.datacenter(1).processes;
    await cluster.start(1);
    const recovered: InstanceId[] = [];
    let first: InstanceId | null = null;
    cluster.intercept(({ from, request }) => {
      if (request.kind === "recover") recovered.push(request.id);
      if (request.kind !== "preAccept" || from !== 1) return "deliver";
      first ??= request.id;
      return request.id === first ? 1_200 : "deliver";
    });
    const propose = (value: string) =>
      (leading as Process).replica.propose({
        commands: [set("a", value)],
        idempotencyKey: null,
        timeoutMs: 10_000,
      });
    const slow = propose("1");
    await until("it was sent", () => first !== null);
    const [response, behind] = await Promise.all([slow, propose("2")]);
    assert.deepEqual([recovered, response.instance], [[], first]);
    assert.equal(behind.outcome.kind, "results");
  });

  test("63: is recovered by the others soon after its owner became unreachable", async (t) => {
    const cluster = await formed(t);
    let first: InstanceId | null = null;
    cluster.intercept(({ from, request }) => {
      if (request.kind === "preAccept" && from === 1) first ??= request.id;
      return from === 1 && request.kind !== "preAccept" ? "lost" : "deliver";
    });
    void cluster.propose(1, set("a", "1")).catch(() => {});
    await until("it was sent", () => first !== null);
    await cluster.process(1).kill();
    assert.equal((await cluster.propose(2, set("a", "2"), 10_000)).outcome.kind, "results");
  });
});

test("64: an undecided instance of a past epoch is recovered at once, though its owner is reachable and leads it", async (t) => {
  const cluster = await formed(t);
  cluster.limits.ownerTimeoutMs = 60_000;
  let first: InstanceId | null = null;
  cluster.intercept(({ from, request }) => {
    if (request.kind !== "preAccept" || from !== 1) return "deliver";
    first ??= request.id;
    return request.id === first ? "lost" : "deliver";
  });
  const response = cluster.propose(1, set("a", "1"), 30_000);
  await until("it was sent", () => first !== null);
  assert.equal(
    await cluster.replica(2).changeVoters([1, 2] as ReplicaId[], { timeoutMs: 15_000 }),
    3,
  );
  assert.equal((await response).outcome.kind, "results");
});
