/**
 * A differential test of the linearizability checker against Porcupine, which porcupine/main.go
 * gives a model of one key.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { findGo } from "../../bench/etcd/programs.ts";
import { checkHistory } from "../../sim/checker/check-history.ts";
import type { Operation } from "../../sim/checker/history.ts";
import { createRng } from "../../sim/random.ts";
import { randomHistory, type Shape, spoil } from "./checker-histories.ts";

const HISTORIES = 10_000;

const BASE: Shape = {
  operations: 12,
  clients: 4,
  keys: 1,
  kinds: { get: 4, set: 3, delete: 1, checkAndSet: 3 },
  info: 0.1,
  fail: 0.05,
  sameValues: 0,
  onVersion: 0,
  ticks: 8,
  omitted: 0.3,
};
/**
 * Small and hard ones, with values that many write; long ones; many clients at once; much that is
 * unknown.
 */
const SHAPES: readonly Shape[] = [
  { ...BASE, sameValues: 0.4 },
  BASE,
  { ...BASE, operations: 60, clients: 6 },
  { ...BASE, operations: 40, clients: 10, ticks: 20, info: 0.03 },
  { ...BASE, operations: 30, info: 0.3, fail: 0.1 },
];

function historyOf(number: number): Operation[] {
  const rng = createRng(`oracle ${number}`);
  const shape = SHAPES[number % SHAPES.length] as Shape;
  let history = randomHistory(rng, {
    ...shape,
    operations: rng.between(Math.ceil(shape.operations / 3), shape.operations),
  });
  // Half of the histories are mutated.
  if (number % 2 === 1)
    for (let times = rng.between(1, 3); times > 0; times--) history = spoil(rng, history);
  // A history without any response cannot be checked.
  if (!history.some(({ status }) => status === "ok")) return historyOf(number + HISTORIES);
  return history.map(inCommon);
}

/**
 * Keeps what both checkers read: a response's value, whether it matched, and the value found
 * instead.
 */
function inCommon(operation: Operation): Operation {
  const { op, result } = operation;
  const fields = op === "get" ? ["value"] : op === "checkAndSet" ? ["ok", "current"] : [];
  const kept = Object.entries(result ?? {}).filter(([field]) => fields.includes(field));
  const response = operation.status === "ok" ? { result: Object.fromEntries(kept) } : {};
  return { ...operation, ...response };
}

const go = findGo();

test(`the checker agrees with Porcupine on ${HISTORIES} random histories`, {
  skip: go === null && "Go is missing",
}, (t) => {
  const histories = Array.from({ length: HISTORIES }, (_, number) => historyOf(number));
  const input = histories.map((history) => JSON.stringify(history)).join("\n");
  const output = execFileSync(go, ["run", "."], {
    cwd: new URL("porcupine", import.meta.url),
    input,
    encoding: "utf8",
  });
  const expected = output
    .trim()
    .split("\n")
    .map((line) => (JSON.parse(line) ? "ok" : "violation"));
  for (const [number, history] of histories.entries())
    assert.equal(
      checkHistory(history, { timeoutMs: 60_000 }).verdict,
      expected[number],
      `history ${number}`,
    );
  const violations = expected.filter((verdict) => verdict === "violation").length;
  t.diagnostic(`${violations} are not linearizable`);
  assert.ok(violations > HISTORIES / 10);
});
