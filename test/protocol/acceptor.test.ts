/** One case for each sentence of steps 8 to 45 of spec/PROPOSAL.md, on the acceptor's side. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { stepAcceptor } from "../../protocol/acceptor.ts";
import { Contradiction } from "../../protocol/assert.ts";
import { keyFootprint } from "../../protocol/conflict.ts";
import { blankInstance, getInstance, putInstance } from "../../protocol/instance.ts";
import { fixedLimits, defaultLimits as limits } from "../../protocol/limits.ts";
import type { AcceptorReply, AcceptorRequest } from "../../protocol/messages.ts";
import type { InstanceRecord, View, Write } from "../../protocol/types.ts";
import { createLimits } from "../../sim/limits.ts";
import { testView } from "../support/view.ts";
import {
  accept,
  at,
  commit,
  knowsY,
  nack,
  preAccept,
  preaccepted,
  progress,
  record,
  recover,
  self,
  validate,
  x,
  y,
} from "./acceptor-records.ts";
import { id, key } from "./arbitrary.ts";
import { ballot, deps, epoch, link, payload, voterRecords } from "./voters.ts";

const committed = { kind: "committed", id: x, value: payload(1), deps: deps(y) } as const;
const isCommitted: Partial<InstanceRecord> = { ...preaccepted, phase: "committed" };

describe("the acceptor", () => {
  const cases: readonly {
    readonly name: string;
    readonly before?: readonly Write[];
    readonly known?: Partial<InstanceRecord>;
    readonly request: AcceptorRequest;
    readonly reply: Partial<AcceptorReply>;
    /** Fields of the record afterwards; null: nothing was written. */
    readonly after: Partial<InstanceRecord> | null;
  }[] = [
    {
      name: "step 8: rejects a Recover with counter 0",
      request: recover(0, 3),
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 8: rejects counter 0 from a replica other than the owner",
      request: accept(0, 2),
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 8: rejects a non-voter's ballot",
      request: recover(1, 9),
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 8: rejects a ballot of another epoch",
      request: { ...recover(1, 2), ballot: ballot(1, 2, 2) } as AcceptorRequest,
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 8: rejects a counter too far ahead",
      request: recover(fixedLimits.ballotJumpMax + 1, 2),
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 8: accepts a counter just within the bound",
      request: recover(fixedLimits.ballotJumpMax, 2),
      reply: { kind: "recoverOk" },
      after: { ballot: ballot(fixedLimits.ballotJumpMax, 2) },
    },
    {
      name: "step 12: rejects a PreAccept after a promise to a recovery",
      known: { ballot: ballot(1, 2) },
      request: preAccept,
      reply: nack(1, 2),
      after: null,
    },
    {
      name: "step 12: rejects a PreAccept of an accepted instance",
      known: { ...preaccepted, phase: "accepted" },
      request: preAccept,
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 12: a PreAccept of a committed instance gets the decision",
      known: isCommitted,
      request: preAccept,
      reply: committed,
      after: null,
    },
    {
      name: "step 13: a duplicate PreAccept gets the recorded dependencies",
      known: preaccepted,
      request: preAccept,
      reply: { kind: "preAcceptOk", id: x, deps: deps(y) },
      after: null,
    },
    {
      name: "step 13: rejects another payload under the same id",
      known: preaccepted,
      request: { ...preAccept, payload: payload(9) } as AcceptorRequest,
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "steps 14 and 15: adds every known conflict to the dependencies",
      before: knowsY,
      request: preAccept,
      reply: { kind: "preAcceptOk", id: x, deps: deps(y) },
      after: {
        phase: "preaccepted",
        deps: deps(y),
        initDeps: deps(),
        value: payload(1),
        initPayload: payload(1),
      },
    },
    {
      name: "step 14: nothing below the owner's floor is listed",
      before: knowsY,
      request: { ...preAccept, deps: { floor: at(2, 1), explicit: [] } } as AcceptorRequest,
      reply: { kind: "preAcceptOk", id: x, deps: { floor: at(2, 1), explicit: [] } },
      after: { deps: { floor: at(2, 1), explicit: [] } },
    },
    {
      name: "step 14: later slots of the owner count too",
      before: [
        putInstance({ ...blankInstance(epoch(1), id(1, 2)), phase: "preaccepted" }),
        {
          kind: "index",
          id: keyFootprint(key("k")),
          record: { entries: [{ id: id(1, 2), access: "write" }] },
        },
      ],
      request: preAccept,
      reply: { kind: "preAcceptOk", id: x, deps: deps(id(1, 2)) },
      after: { initDeps: deps() },
    },
    {
      name: "step 21: an Accept of a committed instance gets the decision",
      known: isCommitted,
      request: accept(5, 2, "nop"),
      reply: committed,
      after: null,
    },
    {
      name: "step 22: rejects an Accept below the joined ballot",
      known: { ballot: ballot(2, 2) },
      request: accept(1, 3),
      reply: nack(2, 2),
      after: null,
    },
    {
      name: "step 22: acknowledges a duplicate Accept without a write",
      known: {
        phase: "accepted",
        ballot: ballot(1, 3),
        acceptedBallot: ballot(1, 3),
        value: "nop",
      },
      request: accept(1, 3, "nop"),
      reply: { kind: "acceptOk" },
      after: null,
    },
    {
      name: "step 22: rejects another value at the same ballot",
      known: {
        phase: "accepted",
        ballot: ballot(1, 3),
        acceptedBallot: ballot(1, 3),
        value: "nop",
      },
      request: accept(1, 3),
      reply: nack(1, 3),
      after: null,
    },
    {
      name: "step 23: an Accept raises both the joined and the accepted ballot",
      known: { ...preaccepted, ballot: ballot(1, 3) },
      request: accept(2, 2, payload(1), deps(y)),
      reply: { kind: "acceptOk", id: x, ballot: ballot(2, 2) },
      after: {
        phase: "accepted",
        ballot: ballot(2, 2),
        acceptedBallot: ballot(2, 2),
        deps: deps(y),
        initDeps: deps(),
      },
    },
    {
      name: "step 23: Nop replaces a value of a lower ballot, and keeps what was initial",
      known: preaccepted,
      request: accept(1, 2, "nop", deps(y)),
      reply: { kind: "acceptOk" },
      after: { value: "nop", deps: deps(), initPayload: payload(1), initDeps: deps() },
    },
    {
      name: "step 23: the initial values are not set by a recovery",
      request: accept(1, 2),
      reply: { kind: "acceptOk" },
      after: { initPayload: null, initDeps: null, value: payload(1) },
    },
    {
      name: "step 25: applies a Commit at any ballot",
      known: {
        phase: "accepted",
        ballot: ballot(7, 2),
        acceptedBallot: ballot(7, 2),
        value: "nop",
      },
      request: commit(payload(1), deps(y)),
      reply: { kind: "ok" },
      after: {
        phase: "committed",
        value: payload(1),
        deps: deps(y),
        ballot: ballot(7, 2),
        acceptedBallot: ballot(7, 2),
      },
    },
    {
      name: "step 25: applies a Commit without an earlier PreAccept",
      request: commit(payload(1)),
      reply: { kind: "ok" },
      after: { phase: "committed", path: null },
    },
    {
      name: "step 26: a duplicate Commit changes nothing",
      known: isCommitted,
      request: commit(payload(1), deps(y)),
      reply: { kind: "ok" },
      after: null,
    },
    {
      name: "step 27: a Commit of an instance that a snapshot covers changes nothing",
      before: [progress(at(1, 1))],
      request: commit(payload(1)),
      reply: { kind: "ok" },
      after: null,
    },
    {
      name: "step 29: joins, and reports what it accepted and when, and no other value",
      known: {
        ...preaccepted,
        phase: "accepted",
        ballot: ballot(1, 2),
        acceptedBallot: ballot(1, 2),
        value: "nop",
      },
      request: recover(2, 3),
      reply: {
        kind: "recoverOk",
        acceptedBallot: ballot(1, 2),
        phase: "accepted",
        value: "nop",
        initPayload: null,
        initDeps: null,
      },
      after: { ballot: ballot(2, 3), acceptedBallot: ballot(1, 2), phase: "accepted" },
    },
    {
      name: "step 29: rejects a Recover below the joined ballot",
      known: { ballot: ballot(2, 2) },
      request: recover(1, 3),
      reply: nack(2, 2),
      after: null,
    },
    {
      name: "step 29: the replica id orders ballots with equal counters",
      known: { ballot: ballot(1, 2) },
      request: recover(1, 3),
      reply: { kind: "recoverOk" },
      after: { ballot: ballot(1, 3) },
    },
    {
      name: "step 29: an unknown id is promised too",
      request: recover(1, 3),
      reply: { kind: "recoverOk", phase: "initial", value: null },
      after: { phase: "initial" },
    },
    {
      name: "step 30: replies to a duplicate Recover without a write",
      known: { ...preaccepted, ballot: ballot(1, 3) },
      request: recover(1, 3),
      reply: {
        kind: "recoverOk",
        phase: "preaccepted",
        value: null,
        initPayload: payload(1),
        initDeps: deps(),
      },
      after: null,
    },
    {
      name: "step 30: rejects a duplicate Recover after an Accept at its ballot",
      known: {
        phase: "accepted",
        value: "nop",
        ballot: ballot(1, 3),
        acceptedBallot: ballot(1, 3),
      },
      request: recover(1, 3),
      reply: nack(1, 3),
      after: null,
    },
    {
      name: "step 37: rejects a Validate above the joined ballot",
      request: validate(1, 2),
      reply: nack(0, 1),
      after: null,
    },
    {
      name: "step 37: rejects a Validate below the joined ballot",
      known: { ballot: ballot(2, 2) },
      request: validate(1, 2),
      reply: nack(2, 2),
      after: null,
    },
    {
      name: "step 37: rejects a Validate with other initial dependencies",
      known: { ...preaccepted, ballot: ballot(1, 2) },
      request: validate(1, 2, deps(y)),
      reply: nack(1, 2),
      after: null,
    },
    {
      name: "steps 38 and 39: Validate reports the conflict, records the initial values, and keeps the phase",
      before: knowsY,
      known: { ballot: ballot(1, 2) },
      request: validate(1, 2),
      reply: { kind: "validateOk", conflicts: [{ id: y, committed: false }] },
      after: {
        phase: "initial",
        value: null,
        initPayload: payload(1),
        initDeps: deps(),
        acceptedBallot: ballot(0, 1),
      },
    },
    {
      name: "step 38: Validate does not report a dependency as a conflict",
      before: knowsY,
      known: { ballot: ballot(1, 2) },
      request: validate(1, 2, deps(y)),
      reply: { kind: "validateOk", conflicts: [] },
      after: {},
    },
    {
      name: "step 45: the highest count is kept",
      known: { waitingCount: 1 },
      request: { kind: "waiting", epoch: epoch(1), id: x, count: 2 },
      reply: { kind: "ok" },
      after: { waitingCount: 2 },
    },
    {
      name: "step 45: a lower count is ignored",
      known: { waitingCount: 2 },
      request: { kind: "waiting", epoch: epoch(1), id: x, count: 1 },
      reply: { kind: "ok" },
      after: null,
    },
  ];
  for (const { name, before = [], known, request, reply, after } of cases) {
    test(name, () => {
      const view = testView([
        ...voterRecords(self, [link(1, [1, 2, 3])]),
        ...before,
        ...(known === undefined ? [] : [putInstance(record(known))]),
      ]);
      const step = stepAcceptor(view, request, limits);
      assert.deepEqual({ ...step.reply, ...reply }, step.reply);
      if (after === null) return assert.deepEqual(step.writes, []);
      view.apply(step.writes);
      const now = getInstance(view, x);
      assert.deepEqual({ ...now, ...after }, now);
    });
  }

  test("step 26: another value for a committed instance is a contradiction", () => {
    for (const request of [
      commit("nop"),
      commit(payload(2), deps(y)),
      commit(payload(1), deps()),
    ]) {
      const view = testView([
        ...voterRecords(self, [link(1, [1, 2, 3])]),
        putInstance(record(isCommitted)),
      ]);
      assert.throws(() => stepAcceptor(view, request, limits), Contradiction);
    }
  });

  describe("step 25a: a decided payload is in the index, which is read only if the record lacks it", () => {
    const other = payload(2, { kind: "delete", key: key("other") });
    const cases: readonly { name: string; before: readonly AcceptorRequest[]; looks: boolean }[] = [
      { name: "unknown", before: [], looks: true },
      { name: "promised only", before: [recover(1, 2)], looks: true },
      { name: "pre-accepted", before: [preAccept], looks: false },
      { name: "accepted", before: [accept(1, 2)], looks: false },
      { name: "validated", before: [recover(1, 2), validate(1, 2)], looks: false },
      {
        name: "pre-accepted, then a Nop accepted",
        before: [preAccept, accept(1, 2, "nop")],
        looks: false,
      },
      { name: "another one accepted", before: [accept(1, 2, other)], looks: true },
    ];
    for (const { name, before, looks } of cases) {
      for (const last of [commit(payload(1)), accept(2, 3)]) {
        test(`${name}, then ${last.kind}`, () => {
          const view = testView(voterRecords(self, [link(1, [1, 2, 3])]));
          for (const request of before) view.run(stepAcceptor(view, request, limits));
          const read: string[] = [];
          const watched: View = {
            get(kind, of) {
              read.push(kind);
              return view.get(kind, of);
            },
          };
          view.apply(stepAcceptor(watched, last, limits).writes);
          assert.deepEqual(view.get("index", keyFootprint(key("k")))?.entries, [
            { id: x, access: "write" },
          ]);
          assert.equal(read.includes("index"), looks);
        });
      }
    }

    test("a commit is indexed even if an undecided record of an earlier epoch exists", () => {
      const left = record({ ...preaccepted, epoch: epoch(1) });
      const view = testView([
        ...voterRecords(self, [link(1, [1, 2, 3]), link(2, [1, 2, 3])], { epoch: epoch(2) }),
        putInstance(left),
      ]);
      view.run(
        stepAcceptor(view, { ...commit(payload(1)), epoch: epoch(2) } as AcceptorRequest, limits),
      );
      assert.deepEqual(view.get("index", keyFootprint(key("k")))?.entries, [
        { id: x, access: "write" },
      ]);
    });
  });
});

test("step 14: an owner that was unreachable for so long that its voters' replies would not fit into one message gets no vote", () => {
  const limits = createLimits({ submitDepsMax: 3 });
  const others = (count: number) =>
    Array.from({ length: count }, (_, i) => ({ id: id(2, i + 1), access: "write" as const }));
  for (const [count, kind] of [
    [3, "preAcceptOk"],
    [4, "nack"],
  ] as const) {
    const view = testView([
      ...voterRecords(self, [link(1, [1, 2, 3])]),
      { kind: "index", id: keyFootprint(key("k")), record: { entries: others(count) } },
    ]);
    const { reply, writes } = stepAcceptor(view, preAccept, limits);
    assert.deepEqual([reply.kind, writes.length > 0], [kind, kind === "preAcceptOk"]);
  }
});
