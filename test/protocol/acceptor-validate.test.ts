/** The conflicts that a Validate reports: step 38 of spec/PROPOSAL.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { stepAcceptor } from "../../protocol/acceptor.ts";
import { blankInstance, putInstance } from "../../protocol/instance.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import type { InstanceRecord } from "../../protocol/types.ts";
import { testView } from "../support/view.ts";
import { at, knowsY, record, self, validate, x, y } from "./acceptor-records.ts";
import { ballot, deps, epoch, link, payload, voterRecords } from "./voters.ts";

describe("step 38: instances that may be committed without depending on the other", () => {
  const cases: readonly {
    name: string;
    other: Partial<InstanceRecord>;
    conflicts: readonly object[];
  }[] = [
    {
      name: "include one that is committed without the dependency",
      other: { phase: "committed", value: payload(2), deps: deps() },
      conflicts: [{ id: y, committed: true }],
    },
    {
      name: "exclude one that is committed with the dependency",
      other: { phase: "committed", value: payload(2), deps: deps(x) },
      conflicts: [],
    },
    {
      name: "exclude a committed Nop",
      other: { phase: "committed", value: "nop", deps: deps() },
      conflicts: [],
    },
    {
      name: "include an accepted Nop, which may still commit as its payload",
      other: { phase: "accepted", value: "nop", initPayload: payload(2), initDeps: deps() },
      conflicts: [{ id: y, committed: false }],
    },
    {
      name: "exclude one whose initial deps have the dependency",
      other: { phase: "preaccepted", deps: deps(x), initPayload: payload(2), initDeps: deps(x) },
      conflicts: [],
    },
    {
      name: "include one that has the dependency only in this replica's vote",
      other: { phase: "preaccepted", deps: deps(x), initPayload: payload(2), initDeps: deps() },
      conflicts: [{ id: y, committed: false }],
    },
    {
      name: "exclude an accepted one whose initial values are unknown",
      other: { phase: "accepted", value: payload(2), deps: deps() },
      conflicts: [],
    },
    {
      name: "exclude one whose floor covers the dependency",
      other: { phase: "committed", value: payload(2), deps: { floor: at(1, 1), explicit: [] } },
      conflicts: [],
    },
  ];
  for (const { name, other, conflicts } of cases) {
    test(name, () => {
      const view = testView([
        ...voterRecords(self, [link(1, [1, 2, 3])]),
        ...knowsY,
        putInstance({ ...blankInstance(epoch(1), y), ...other }),
        putInstance(record({ ballot: ballot(1, 2) })),
      ]);
      assert.deepEqual(stepAcceptor(view, validate(1, 2), limits).reply, {
        kind: "validateOk",
        id: x,
        ballot: ballot(1, 2),
        conflicts,
      });
    });
  }
});
