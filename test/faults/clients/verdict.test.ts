import assert from "node:assert/strict";
import { test } from "node:test";
import { checkHoldings, checkOrder, checkWatch } from "./verdict.ts";

test("holders of one name must not overlap, and their tokens must grow", () => {
  const first = { name: "a", holder: "Go", token: 5, fromMs: 10, untilMs: 20 };
  const check = (next: object) =>
    checkHoldings([{ ...first, token: 6, fromMs: 21, untilMs: 30, ...next }, first]).join();
  assert.equal(check({}), "");
  assert.equal(check({ name: "b", token: 1, fromMs: 15 }), "");
  assert.match(check({ fromMs: 19 }), /two holders/);
  assert.match(check({ token: 5 }), /did not grow/);
});

test("only a plain call, or one that came before a waiter had its place, may overtake it", () => {
  const waiter = { name: "a", isOrdered: true, token: 6, calledMs: 0 };
  const check = (other: object, queuedMs = (_, token) => (token === 6 ? 10 : undefined)) =>
    checkOrder([waiter, { ...waiter, token: 5, calledMs: 11, ...other }], queuedMs).join();
  assert.match(check({}), /overtaken/);
  for (const other of [{ token: 7 }, { calledMs: 9 }, { isOrdered: false }, { name: "b" }])
    assert.equal(check(other), "");
  assert.match(
    check({}, () => undefined),
    /no ordered holder/,
  );
});

test("a watch may skip or repeat versions only at a gap", () => {
  const put = (version: number, key = "a") => ({ event: "put" as const, key, version });
  assert.deepEqual(checkWatch([put(3), put(9, "b"), put(4), { event: "gap" }, put(2)]), []);
  assert.match(checkWatch([put(3), put(5)]).join(), /from version 3 of a to 5/);
  assert.match(checkWatch([put(3), put(3)]).join(), /from version 3 of a to 3/);
});
