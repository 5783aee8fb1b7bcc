/**
 * The checker against every order of small histories, tried one by one through the shipped state
 * machine.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { checkHistory } from "../../sim/checker/check-history.ts";
import type { Operation } from "../../sim/checker/history.ts";
import { createRng } from "../../sim/random.ts";
import { seed as baseSeed } from "../support/seed.ts";
import { randomHistory, type Shape, spoil } from "./checker-histories.ts";
import { hasOrder } from "./checker-store.ts";

/** HISTORY=name replays one history. test/more-cases.slow.test.ts runs more rounds. */
const { HISTORY: only, ROUNDS: rounds = "200" } = process.env;

const small: Shape = {
  operations: 6,
  clients: 4,
  keys: 1,
  kinds: { get: 3, set: 3, delete: 1, checkAndSet: 3 },
  info: 0.25,
  fail: 0.08,
  sameValues: 0.4,
  onVersion: 0,
  negated: 0.3,
  ticks: 8,
  omitted: 0.3,
};
const shapes: readonly {
  readonly name: string;
  readonly shape: Shape;
  readonly versions?: boolean;
}[] = [
  { name: "one key", shape: small },
  { name: "one key, each value its own", shape: { ...small, operations: 7, sameValues: 0 } },
  { name: "one key, conditions on versions", shape: { ...small, onVersion: 0.6 } },
  {
    name: "one key, versions compared",
    shape: { ...small, onVersion: 0.2, omitted: 0.1 },
    versions: true,
  },
  {
    name: "a counter",
    shape: { ...small, kinds: { get: 3, set: 1, delete: 1, checkAndSet: 1, add: 5 } },
  },
  {
    name: "a counter, versions compared",
    shape: { ...small, kinds: { get: 3, set: 1, add: 4 }, omitted: 0.1 },
    versions: true,
  },
  {
    name: "transactions over three keys",
    shape: { ...small, keys: 3, kinds: { get: 2, set: 2, checkAndSet: 1, txn: 4 } },
  },
  {
    name: "transactions and counters",
    shape: {
      ...small,
      keys: 2,
      kinds: { get: 2, set: 1, delete: 1, add: 2, checkAndSet: 1, txn: 4 },
    },
  },
  {
    name: "transactions, versions compared",
    shape: {
      ...small,
      keys: 2,
      kinds: { get: 2, set: 1, add: 1, checkAndSet: 1, txn: 4 },
      onVersion: 0.4,
      omitted: 0.1,
    },
    versions: true,
  },
  {
    name: "counters with limits",
    shape: {
      ...small,
      operations: 5,
      kinds: { get: 3, set: 1, add: 3, txn: 2, proposal: 4 },
      limited: 0.7,
    },
  },
  {
    name: "counters with limits, versions compared",
    shape: {
      ...small,
      operations: 5,
      keys: 2,
      kinds: { get: 2, add: 4, txn: 1, proposal: 4 },
      limited: 0.7,
      omitted: 0.1,
    },
    versions: true,
  },
  {
    name: "proposals of several commands",
    shape: {
      ...small,
      operations: 5,
      keys: 2,
      kinds: { get: 2, set: 2, delete: 1, add: 1, checkAndSet: 2, txn: 1, proposal: 4 },
      onVersion: 0.1,
    },
  },
];

describe("the checker agrees with a brute-force search", () => {
  for (const { name, shape, versions = false } of shapes) {
    test(name, (t) => {
      const tally = { good: 0, bad: 0 };
      const shown: number[] = [];
      for (let round = 0; round < Number(rounds); round++) {
        const seed = only ?? `${baseSeed} ${name} ${round}`;
        const history = makeHistory(seed, shape);
        if (!history.some(({ status }) => status === "ok")) continue;
        const expected = hasOrder(history, { versions });
        tally[expected ? "good" : "bad"] += 1;
        const verdict = checkHistory(history, { versions });
        assert.equal(
          verdict.verdict,
          expected ? "ok" : "violation",
          `HISTORY='${seed}'\n${print(history)}`,
        );
        if (verdict.verdict === "violation") {
          assert.equal(
            hasOrder(verdict.operations, { versions }),
            false,
            `HISTORY='${seed}' what is shown has an order\n${verdict.window}\n${print(history)}`,
          );
          shown.push(verdict.operations.length / history.length);
        }
        if (only !== undefined) break;
      }
      t.diagnostic(
        `${tally.good} with an order, ${tally.bad} without; shown of these: ${percent(shown)}`,
      );
      if (only === undefined)
        assert(
          Math.min(tally.good, tally.bad) > Number(rounds) / 8,
          `lopsided: ${JSON.stringify(tally)}`,
        );
    });
  }
});

test("a failure that reports the current value is not explained by notACounter", () => {
  const commands = [
    { kind: "set", key: "k", value: "text" },
    { kind: "add", key: "k", delta: 1 },
  ];
  const verdictOf = (result) =>
    checkHistory([
      {
        client: 1,
        op: "txn",
        args: { checks: [], commands },
        status: "ok",
        startNs: 0,
        endNs: 1,
        result,
      },
    ]).verdict;
  assert.equal(verdictOf({ ok: false }), "ok");
  assert.equal(verdictOf({ ok: false, current: "never written" }), "violation");
});

test("a write with an unknown outcome can make a transaction fail, and so let the next command of its proposal succeed", () => {
  const txn = {
    kind: "txn",
    checks: [{ key: "a", expectOneOf: [null] }],
    commands: [{ kind: "set", key: "b", value: "by the txn" }],
  };
  const commands = [
    txn,
    { kind: "checkAndSet", key: "b", expectOneOf: [null], newValue: "after it" },
  ];
  const history = [
    { client: 1, op: "set", key: "a", args: { value: "x" }, status: "info", startNs: 0 },
    { client: 2, op: "proposal", args: { commands }, status: "info", startNs: 0 },
    {
      client: 3,
      op: "get",
      key: "b",
      args: {},
      status: "ok",
      startNs: 5,
      endNs: 6,
      result: { value: "after it" },
    },
  ];
  assert.deepEqual([hasOrder(history), checkHistory(history).verdict], [true, "ok"]);
});

function makeHistory(seed: string, shape: Shape): Operation[] {
  const rng = createRng(seed);
  let history = randomHistory(rng, { ...shape, operations: rng.between(2, shape.operations) });
  for (let times = rng.between(0, 3); times > 0; times--) history = spoil(rng, history);
  // A wrong guess must not change the verdict.
  return history.map((operation) =>
    rng.chance(0.3) ? { ...operation, likely: rng.between(0, 9) } : operation,
  );
}

function print(history: readonly Operation[]): string {
  return history.map((operation) => JSON.stringify(operation)).join("\n");
}

function percent(shares: readonly number[]): string {
  return `${Math.round((100 * shares.reduce((sum, share) => sum + share, 0)) / Math.max(1, shares.length))} %`;
}
