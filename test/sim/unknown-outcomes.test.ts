/** How the outcomes of requests without a response are inferred from storage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { InstanceId, Key } from "../../protocol/types.ts";
import type { ClientResponse, Operation } from "../../sim/history.ts";
import { createLedger, type Ledger } from "../../sim/invariants/ledger.ts";
import { inferOutcomes, type Request } from "../../sim/unknown-outcomes.ts";
import { createWorld } from "../../sim/world.ts";

const commands = [{ kind: "delete", key: "k" as Key }] as const;
const succeeded: ClientResponse = {
  kind: "done",
  outcome: { kind: "results", results: [{ kind: "written", version: 1 }] },
};
const refused: ClientResponse = { kind: "refused", code: "unavailable" };
const unknown: ClientResponse = { kind: "unknown" };

function ledgerWith(executedAtMs: readonly number[]): Ledger {
  const ledger = createLedger(createWorld("fates"));
  for (const [i, atMs] of executedAtMs.entries()) {
    const id = (i + 1) as InstanceId;
    ledger.executed.set(id, atMs);
    ledger.decided.set(id, {
      value: { entries: [{ commands, idempotency: null }] },
      deps: [],
      epoch: 1,
    } as never);
  }
  return ledger;
}

function outcomesOf(
  response: readonly ClientResponse[],
  executedAtMs: readonly number[],
): string[] {
  const requests = response.map((each, i): Request => {
    const request = { kind: "propose", commands, idempotencyKey: null } as const;
    return [
      {
        number: i,
        client: i,
        datacenter: 1,
        request,
        startMs: i,
        endMs: null,
        response: each,
      } satisfies Operation,
    ];
  });
  const outcomeOf = inferOutcomes(ledgerWith(executedAtMs), requests);
  return requests.map((request) => {
    const inferred = outcomeOf(request);
    return inferred.kind === "by" ? `by ${inferred.atMs}` : inferred.kind;
  });
}

test("of identical requests without a response, the earliest are taken as executed, by the time of the last execution", () => {
  assert.deepEqual(outcomesOf([unknown], []), ["never"]);
  assert.deepEqual(outcomesOf([unknown], [10]), ["by 10"]);
  assert.deepEqual(outcomesOf([unknown, succeeded, unknown, unknown], [10, 20, 30]), [
    "by 30",
    "by 30",
    "by 30",
    "never",
  ]);
});

test("a refused request counts as executed only if no other request explains the execution", () => {
  assert.deepEqual(outcomesOf([refused, unknown, succeeded], [10, 20]), [
    "never",
    "by 20",
    "by 20",
  ]);
  assert.deepEqual(outcomesOf([refused, succeeded], [10, 20]), ["by 20", "by 20"]);
});

test("a request and its retry in one instance are one execution, and two plain ones are two", () => {
  for (const [idempotencyKey, violation] of [
    ["i1", undefined],
    [null, "I13"],
  ] as const) {
    const ledger = ledgerWith([10]);
    const entry = {
      commands,
      idempotency: idempotencyKey === null ? null : { key: idempotencyKey },
    };
    ledger.decided.set(
      1 as InstanceId,
      { value: { entries: [entry, entry] }, deps: [], epoch: 1 } as never,
    );
    ledger.idempotencyKeys.set("i1", 1 as InstanceId);
    const request = { kind: "propose", commands, idempotencyKey } as const;
    inferOutcomes(ledger, [
      [
        {
          number: 0,
          client: 0,
          datacenter: 1,
          request,
          startMs: 0,
          endMs: null,
          response: unknown,
        },
      ],
    ]);
    assert.equal(ledger.world.violation?.invariant, violation);
  }
});
