/**
 * What the lab puts in front of the shipped code: bounded chains, and the instant at which a
 * pre-accept is due.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createGate } from "../../sim/lab/gate.ts";
import { builtIn, roundTripMs } from "../../sim/lab/matrix.ts";
import { dueMs } from "../../sim/lab/queuing.ts";
import { defaults } from "../../sim/lab/setting.ts";

test("writes that arrive while one of their key is in flight form the next wave, and other keys do not wait", async () => {
  const gate = createGate();
  const begun: string[] = [];
  const ends = new Map<string, () => void>();
  const send = (name: string, key: string) => {
    const end = new Promise<void>((resolve) => ends.set(name, resolve));
    return gate.through(key, () => {
      begun.push(name);
      return end;
    });
  };
  const finish = async (name: string) => {
    ends.get(name)?.();
    await new Promise((resolve) => setImmediate(resolve));
  };
  const all = [send("a", "k"), send("b", "k"), send("c", "k"), send("d", "other")];
  assert.deepEqual(begun, ["a", "d"]);
  await finish("a");
  assert.deepEqual(begun, ["a", "d", "b", "c"]);
  all.push(send("e", "k"));
  await finish("b");
  assert.equal(begun.includes("e"), false);
  await finish("c");
  assert.equal(begun.at(-1), "e");
  await finish("e");
  await finish("d");
  await Promise.all(all);
});

test("the next wave begins even if a write of the current one fails", async () => {
  const gate = createGate();
  const failed = gate.through("k", () => Promise.reject(new Error("no quorum")));
  const next = gate.through("k", async () => {});
  await assert.rejects(failed, /no quorum/);
  await next;
});

test("a pre-accept is due once the farthest of the nearest fast quorum has it", () => {
  const placement = ["CA", "VA", "EU", "OR", "JP"];
  const due = dueMs({ ...defaults, matrix: builtIn, placement, protocol: "epaxos-star-toq" });
  placement.forEach((from, i) => {
    const delays = placement
      .filter((to) => to !== from)
      .map((to) => roundTripMs(builtIn, from, to) / 2);
    // Three of five: the owner and the two nearest.
    assert.equal(due[i], delays.sort((a, b) => a - b)[1]);
  });
});
