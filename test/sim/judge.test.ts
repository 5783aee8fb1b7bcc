/** What the simulator makes of a run's history before and after the checker has seen it: I14. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { CommandResult, Key } from "../../protocol/types.ts";
import type { ClientResponse, Operation } from "../../sim/history.ts";
import { createLedger } from "../../sim/invariants/ledger.ts";
import { verifyHistory } from "../../sim/linearizable.ts";
import { createWorld } from "../../sim/world.ts";

const ledger = createLedger(createWorld("judge"));

function got(result: CommandResult): Operation {
  const response: ClientResponse = {
    kind: "done",
    outcome: { kind: "results", results: [result] },
  };
  const request = {
    kind: "propose",
    commands: [{ kind: "get", key: "k" as Key }],
    idempotencyKey: null,
  } as const;
  return { number: 0, client: 1, datacenter: 1, request, startMs: 1, endMs: 2, response };
}

describe("a history is reported", () => {
  test("as linearizable", () => {
    assert.deepEqual(verifyHistory([got({ kind: "value", value: null, version: 0 })], ledger), {
      kind: "ok",
    });
  });

  test("as a violation if it has a value that nobody wrote", () => {
    assert.equal(
      verifyHistory([got({ kind: "value", value: new Uint8Array([1]), version: 1 })], ledger).kind,
      "violation",
    );
  });

  test("as a violation if a response belongs to another kind of command", () => {
    const verdict = verifyHistory([got({ kind: "added" })], ledger);
    assert.ok(verdict.kind === "violation" && /a malformed response/.test(verdict.reason));
  });
});
