import assert from "node:assert/strict";
import { test } from "node:test";
import {
  checkHoldings,
  checkOrder,
  checkRegistry,
  checkStates,
  checkUpdates,
  checkWatch,
} from "./verdict.ts";

const first = { name: "a", holder: "Go", limit: 1, token: 5, calledMs: 0, fromMs: 10, untilMs: 20 };

test("holders of one name must not overlap, and their tokens must grow", () => {
  const check = (next: object) =>
    checkHoldings([{ ...first, token: 6, fromMs: 21, untilMs: 30, ...next }, first]).join();
  assert.equal(check({}), "");
  assert.equal(check({ name: "b", token: 1, fromMs: 15 }), "");
  assert.match(check({ fromMs: 19 }), /too many holders/);
  assert.match(check({ token: 5 }), /did not grow/);
  assert.match(check({ token: 4 }), /did not grow/);
});

test("a semaphore keeps its limit, and only concurrent calls may have falling tokens", () => {
  const check = (...later: object[]) =>
    checkHoldings([{}, ...later].map((each) => ({ ...first, limit: 2, ...each }))).join();
  assert.equal(check({ token: 4, fromMs: 12 }), "");
  assert.match(check({ token: 4, calledMs: 11, fromMs: 12 }), /did not grow/);
  assert.match(check({ token: 6, fromMs: 12 }, { token: 7, fromMs: 13 }), /too many holders/);
});

test("only a call outside the queue, or one that came before an ordered waiter had its place, may overtake it", () => {
  const waiter = { ...first, isQueued: true, keepsTurn: true, token: 6 };
  const check = (other: object, queuedMs = (_, token) => (token === 6 ? 10 : undefined)) =>
    checkOrder([waiter, { ...waiter, token: 5, calledMs: 11, ...other }], queuedMs).join();
  for (const other of [{}, { keepsTurn: false }]) assert.match(check(other), /overtaken/);
  for (const other of [{ token: 7 }, { calledMs: 9 }, { isQueued: false }, { name: "b" }])
    assert.equal(check(other), "");
  assert.match(
    check({}, () => undefined),
    /no ordered holder/,
  );
});

test("a registration must return after its expiry, and one that can fail over must not expire", () => {
  const check = (kind: string, ...changes: string[]) =>
    checkRegistry(
      changes.map((event) => ({ event, key: "a" })),
      { kept: [], expiring: [], [kind]: ["a"] },
    ).join();
  assert.equal(check("kept", "put"), "");
  assert.equal(check("expiring", "put", "delete", "put"), "");
  assert.match(check("expiring", "put", "delete"), /is lost/);
  assert.match(check("expiring", "put"), /never expired/);
  assert.match(check("kept", "put", "delete", "put"), /lapsed/);
});

test("a cache must have both writes of a transaction", () => {
  const check = (...values: string[]) =>
    checkStates([{ entries: values.map((value) => ({ value })) }]).join();
  assert.equal(check("1", "1"), "");
  for (const values of [["2", "1"], ["1"]]) assert.match(check(...values), /half a transaction/);
});

test("an update must apply once, or at most once if its outcome is unknown", () => {
  const check = (results: number[], count: number) =>
    checkUpdates({ results, unknown: 1 }, count).join();
  for (const count of [2, 3]) assert.equal(check([1, 2], count), "");
  for (const count of [1, 4]) assert.match(check([1, 2], count), /the count is/);
  assert.match(check([1, 1], 2), /the same count/);
});

test("a watch may skip or repeat versions only at a gap", () => {
  const put = (version: number, key = "a") => ({ event: "put" as const, key, version });
  assert.deepEqual(checkWatch([put(3), put(9, "b"), put(4), { event: "gap" }, put(2)]), []);
  assert.match(checkWatch([put(3), put(5)]).join(), /from version 3 of a to 5/);
  assert.match(checkWatch([put(3), put(3)]).join(), /from version 3 of a to 3/);
});
