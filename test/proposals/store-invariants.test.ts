/** The assertions of spec/INVARIANTS.md, "What a replica asserts". */
import assert from "node:assert/strict";
import { test } from "node:test";
import { applyStep } from "../../proposals/core/context.ts";
import {
  fastCommit,
  selfAccept,
  startRecovery,
  stepAcceptor,
  submit,
} from "../../protocol/acceptor.ts";
import { activate, freeze, settleOutside } from "../../protocol/cluster.ts";
import { NO_DEPS } from "../../protocol/deps.ts";
import { instanceId } from "../../protocol/ids.ts";
import { blankInstance, getInstance, putInstance } from "../../protocol/instance.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";
import { fc } from "../support/fast-check.ts";
import { putAll } from "./store-harness.ts";

const id = instanceId(1, 1);
const ballot = (counter: number) => ({ epoch: 1, counter, replica: 1 });
const payload = (key: string) => ({
  seq: 1,
  entries: [{ idempotency: null, commands: [{ kind: "delete", key }] }],
});
const otherDeps = { floor: [], explicit: [instanceId(2, 2)] };
const accepted = (change = {}) =>
  putInstance({
    ...blankInstance(1, id),
    phase: "accepted",
    ballot: ballot(3),
    acceptedBallot: ballot(2),
    value: payload("a"),
    ...change,
  });
const committed = (change = {}) => accepted({ phase: "committed", ...change });
const single = (kind: string, record: object) => ({ kind, id: "", record });
const replica = (change = {}) =>
  single("replica", { self: 1, clusterId: "c", epoch: 2, frozen: true, reported: null, ...change });
const chain = (...hashes: string[]) =>
  single("chain", {
    links: hashes.map((hash, i) => ({
      epoch: i + 1,
      hash,
      voters: [1, 2, 3],
      settled: { frontier: [], listed: [] },
    })),
  });
const progress = (executed: number, floor: number) =>
  single("progress", { executed: [[2, executed]], globalFloor: [[2, floor]] });

function opener() {
  const options = { disk: createMemoryDisk(), codec: createUnencodedCodec(), processId: "p" };
  return () => openMemoryStore(options);
}

const replace = (write) => (tx) => {
  tx.get(write.kind, write.id);
  tx.put(write);
};

for (const [name, before, after, message] of [
  ["a lower ballot", accepted(), accepted({ ballot: ballot(2) }), /its ballot fell/],
  [
    "a lower accepted ballot",
    accepted(),
    accepted({ acceptedBallot: ballot(1) }),
    /accepted ballot fell/,
  ],
  ["a vote above the promise", accepted(), accepted({ acceptedBallot: ballot(4) }), /is above/],
  ["a second value at one ballot", accepted(), accepted({ value: "nop" }), /I7/],
  ["an execution without a commit", accepted(), accepted({ executed: true }), /not committed/],
  ["a vote after the commit", committed(), accepted(), /I4/],
  ["a second committed value", committed(), committed({ value: payload("b") }), /I1/],
  ["a second set of deps", committed(), committed({ deps: otherDeps }), /I1/],
  ["a second epoch of a commit", committed(), committed({ epoch: 2 }), /I1/],
  ["a Nop after the execution", committed({ executed: true }), committed({ value: "nop" }), /I1/],
  ["another replica id", replica(), replica({ self: 2 }), /identity/],
  ["another cluster id", replica(), replica({ clusterId: "d" }), /identity/],
  ["an earlier epoch", replica(), replica({ epoch: 1 }), /epoch fell/],
  ["the end of a freeze in its epoch", replica(), replica({ frozen: false }), /no longer frozen/],
  ["a shorter chain", chain("a", "b"), chain("a"), /I17/],
  ["a forked chain", chain("a", "b"), chain("a", "c", "d"), /I17/],
  ["a shorter executed prefix", progress(5, 3), progress(4, 3), /prefix/],
  ["a lower global floor", progress(5, 3), progress(5, 2), /floor/],
]) {
  test(`${name} is a violation, and is not stored`, async () => {
    const store = opener()();
    const violation = { name: "InvariantViolation", message };
    await assert.rejects(store.transact(putAll(before, after)), violation);
    await store.transact(putAll(before));
    await assert.rejects(store.transact(replace(after)), violation);
    assert.deepEqual(await store.read(before.kind, [before.id]), [before.record]);
  });
}

for (const [name, before, after] of [
  ["a close may overrule a Commit", committed(), committed({ value: "nop" })],
  ["a resync may undo an execution", committed({ executed: true }), committed()],
  ["a resync may return to epoch 0", replica(), replica({ epoch: 0 })],
  ["a resync may delete the progress", progress(5, 3), single("progress", null)],
  ["an activation may end a freeze", replica(), replica({ epoch: 3, frozen: false })],
]) {
  test(name, async () => {
    const store = opener()();
    await store.transact(putAll(before));
    await store.transact(replace(after));
    assert.deepEqual(await store.read(after.kind, [after.id]), [after.record]);
  });
}

test("a violation that rests on a stale read only reruns the step", async () => {
  const open = opener();
  const stale = open();
  await stale.transact(putAll(replica()));
  await open().transact(replace(replica({ epoch: 0 })));
  await stale.transact(replace(replica({ epoch: 1 })));
  assert.equal(stale.stats().lostRaces, 1);
});

test("contradictory messages break no assertion, also across epochs", async () => {
  const steps = {
    submit,
    fastCommit,
    selfAccept,
    startRecovery: (tx, input) => startRecovery(tx, { id, self: 1, above: input.ballot }),
    freeze: (tx, input) => freeze(tx, input.epoch),
    close: () => ({ writes: [chain("a", "b")] }),
    settle: (tx) => settleOutside(tx, [id]),
    activate,
  };
  const requests = ["preAccept", "accept", "accept", "accept", "recover", "validate", "waiting"];
  const epoch = fc.constantFrom(1, 1, 1, 2);
  const event = fc.record({
    kind: fc.constantFrom(...requests, ...requests, "commit", ...Object.keys(steps)),
    epoch,
    ballot: fc.record({ epoch, counter: fc.nat(2), replica: fc.constantFrom(1, 2, 9) }),
    payload: fc.constantFrom(payload("a"), payload("b")),
    value: fc.constantFrom(payload("a"), payload("b"), "nop"),
    deps: fc.constantFrom(NO_DEPS, otherDeps),
    count: fc.nat(3),
  });
  const reached = new Set();
  const run = async (events) => {
    const store = opener()();
    await store.transact(putAll(replica({ epoch: 1, frozen: false }), chain("a"), progress(1, 1)));
    for (const input of events) {
      const step = steps[input.kind] ?? stepAcceptor;
      try {
        await store.transact((tx) => {
          applyStep(tx, step(tx, { ...input, id }, defaultLimits));
          reached.add(getInstance(tx, id)?.phase);
        });
      } catch (error) {
        if (error.name !== "Contradiction") throw error;
        reached.add("contradiction");
      }
    }
  };
  await fc.assert(fc.asyncProperty(fc.array(event, { minLength: 20, maxLength: 20 }), run), {
    numRuns: 100,
  });
  for (const state of ["initial", "preaccepted", "accepted", "committed", "contradiction"])
    assert.ok(reached.has(state), state);
});
