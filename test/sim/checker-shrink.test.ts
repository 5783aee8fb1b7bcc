import assert from "node:assert/strict";
import { test } from "node:test";
import { checkHistory } from "../../sim/checker/check-history.ts";
import { hasOrder } from "./checker-store.ts";

test("the operations shown for a violation contradict each other, also if a proposal failed in part", () => {
  const commands = [
    { kind: "add", key: "k", delta: 2, within: [0, 2] },
    {
      kind: "txn",
      checks: [{ key: "k", expectOneOf: [null] }],
      commands: [{ kind: "set", key: "k", value: "v" }],
    },
  ];
  const history = [
    {
      op: "proposal",
      args: { commands },
      startNs: 3,
      endNs: 10,
      result: { results: [{ ok: true }, { ok: false }] },
    },
    { op: "get", startNs: 8, endNs: 16, result: { value: "2" } },
    { op: "add", args: { delta: 1 }, startNs: 14, endNs: 16, result: { ok: true } },
    { op: "add", args: { delta: 2 }, startNs: 16, endNs: 17, result: { ok: false } },
  ].map((operation, client) => ({ client, key: "k", status: "ok", ...operation }));
  const { verdict, operations } = checkHistory(history);
  assert.equal(verdict, "violation");
  assert.equal(hasOrder(operations), false);
});
