/** Histories with many unknown outcomes are decided within a few steps, not only correctly. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkHistory } from "../../sim/checker/check-history.ts";
import type { Operation } from "../../sim/checker/history.ts";

test("decides within 1,000 configurations whether 24 writes without a response explain a version", () => {
  const lost = Array.from({ length: 24 }, (_, i): Operation => {
    return {
      client: i,
      op: "set",
      key: "k",
      args: { value: `lost ${i}` },
      status: "info",
      startNs: i,
    };
  });
  const observed = (version: number): Operation[] => [
    {
      client: "a",
      op: "checkAndSet",
      key: "k",
      args: { newValue: "told", expectVersion: 6 },
      result: { ok: true },
      ...at(100),
    },
    { client: "a", op: "set", key: "k", args: { value: "last" }, result: { version }, ...at(110) },
  ];
  const check = (version: number) =>
    checkHistory([...lost, ...observed(version)], { versions: true, configurationsMax: 1_000 })
      .verdict;
  assert.equal(check(26), "ok");
  assert.equal(check(27), "violation");
});

function at(startNs: number): Pick<Operation, "startNs" | "endNs" | "status"> {
  return { startNs, endNs: startNs + 5, status: "ok" };
}
