/** Rules a to l of a recovery, steps 31 to 50 of spec/PROPOSAL.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { replicaId } from "../../protocol/ids.ts";
import { blankInstance } from "../../protocol/instance.ts";
import type { PeerReplyOf } from "../../protocol/messages.ts";
import { thresholds } from "../../protocol/quorum.ts";
import {
  concludeRecover,
  concludeValidate,
  concludeWaiting,
  type Proposal,
} from "../../protocol/recovery.ts";
import type { Deps, InstanceRecord, ReplicaId, Value } from "../../protocol/types.ts";
import { id } from "./arbitrary.ts";
import { ballot, deps, epoch, NOP, payload } from "./voters.ts";

const x = id(1, 1);
const y = id(2, 1);
const z = id(3, 1);
type Ok = PeerReplyOf<"recoverOk">;

const reply = (changes: Partial<Ok>): Ok => ({
  ...blankInstance(epoch(1), x),
  kind: "recoverOk",
  ballot: ballot(9, 3),
  ...changes,
});
const initial = reply({});
const agreed = reply({
  phase: "preaccepted",
  value: payload(1),
  initPayload: payload(1),
  initDeps: deps(),
});
const differs = reply({ ...agreed, deps: deps(y) });
/** Nothing but the initial values, from a Validate of an earlier ballot. */
const validated = reply({ initPayload: payload(1), initDeps: deps() });
const accepted = (counter: number, value: Value, chosen: Deps = deps()): Ok =>
  reply({ phase: "accepted", acceptedBallot: ballot(counter, 2), value, deps: chosen });
const value = (chosen: Deps = deps()): Proposal => ({
  kind: "accept",
  value: payload(1),
  deps: chosen,
});
const repliesOf = (list: Readonly<Record<number, Ok>>) =>
  new Map(Object.entries(list).map(([from, ok]) => [replicaId(Number(from)), ok]));

describe("rules a to e, k and l", () => {
  const validate = (count: number, fallback: object = NOP) => ({
    kind: "validate",
    payload: payload(1),
    deps: deps(),
    count,
    fallback,
  });
  const cases: readonly {
    name: string;
    n: number;
    replies: Readonly<Record<number, Ok>>;
    expected: object;
  }[] = [
    {
      name: "step 31: waits with one reply of three",
      n: 3,
      replies: { 3: agreed },
      expected: { kind: "wait" },
    },
    {
      name: "step 31: waits with two replies of four",
      n: 4,
      replies: { 3: agreed, 4: agreed },
      expected: { kind: "wait" },
    },
    {
      name: "step 32, a: a committed value takes precedence over an accepted one",
      n: 3,
      replies: {
        2: accepted(8, "nop"),
        3: reply({ ...agreed, phase: "committed", deps: deps(y) }),
      },
      expected: value(deps(y)),
    },
    {
      name: "step 33, b: chooses an accepted value",
      n: 3,
      replies: { 2: initial, 3: accepted(0, payload(1), deps(y)) },
      expected: value(deps(y)),
    },
    {
      name: "step 33, b: chooses the vote with the highest ballot",
      n: 5,
      replies: { 2: accepted(1, payload(1)), 3: accepted(3, "nop"), 4: accepted(2, payload(1)) },
      expected: NOP,
    },
    {
      name: "step 33, b: an accepted value takes precedence over the owner's reply",
      n: 3,
      replies: { 1: agreed, 3: accepted(1, payload(1)) },
      expected: value(),
    },
    {
      name: "step 33, b: an accepted Nop takes precedence over a slow quorum of votes",
      n: 3,
      replies: { 1: agreed, 2: agreed, 3: accepted(1, "nop") },
      expected: NOP,
    },
    {
      name: "step 33a, k: chooses D0 with a slow quorum of matching votes",
      n: 7,
      replies: { 2: agreed, 3: agreed, 4: agreed, 5: agreed },
      expected: value(),
    },
    {
      name: "step 33a, k: leaves out the deps of further votes",
      n: 3,
      replies: { 1: agreed, 2: agreed, 3: differs },
      expected: value(),
    },
    {
      name: "step 33b, l: chooses the union if the owner is in the quorum",
      n: 5,
      replies: { 1: agreed, 2: differs, 3: reply({ ...agreed, deps: deps(z) }) },
      expected: value(deps(y, z)),
    },
    {
      name: "step 33b, l: chooses the union if too few votes match for a fast commit",
      n: 3,
      replies: { 2: differs, 3: differs },
      expected: value(deps(y)),
    },
    {
      name: "step 33b, l: validates first if a fast commit is possible",
      n: 3,
      replies: { 2: agreed, 3: differs },
      expected: validate(1, value(deps(y))),
    },
    {
      name: "step 33b: the owner does not count without its reply",
      n: 3,
      replies: { 2: differs, 3: initial },
      expected: NOP,
    },
    {
      name: "step 33b: a record that only Validate has written is no vote",
      n: 3,
      replies: { 1: agreed, 2: validated },
      expected: NOP,
    },
    {
      name: "step 33b: votes for two payloads are no quorum",
      n: 3,
      replies: { 1: reply({ ...agreed, initPayload: payload(2) }), 2: agreed },
      expected: NOP,
    },
    {
      name: "step 33b: votes with two sets of initial deps are no quorum",
      n: 3,
      replies: { 1: reply({ ...differs, initDeps: deps(y) }), 2: agreed },
      expected: NOP,
    },
    {
      name: "step 34, c: chooses Nop with too few votes if the owner is in the quorum",
      n: 5,
      replies: { 1: agreed, 2: agreed, 3: initial },
      expected: NOP,
    },
    {
      name: "step 35, d: validates with |Q|-e matching votes among three voters",
      n: 3,
      replies: { 2: initial, 3: agreed },
      expected: validate(1),
    },
    {
      name: "step 35, d: validates with |Q|-e matching votes among four voters",
      n: 4,
      replies: { 2: agreed, 3: initial, 4: agreed },
      expected: validate(2),
    },
    {
      name: "step 35, d: validates with exactly |Q|-e matching votes among five voters",
      n: 5,
      replies: { 3: initial, 4: agreed, 5: differs },
      expected: validate(1),
    },
    {
      name: "step 35, d: votes are counted against Q, which may be larger than n-f",
      n: 5,
      replies: { 2: initial, 3: initial, 4: agreed, 5: differs },
      expected: NOP,
    },
    {
      name: "step 36, e: chooses Nop with too few votes for a fast quorum",
      n: 4,
      replies: { 2: initial, 3: initial, 4: agreed },
      expected: NOP,
    },
    {
      name: "step 36, e: chooses Nop with one matching vote among seven voters",
      n: 7,
      replies: { 2: initial, 3: initial, 4: initial, 5: agreed },
      expected: NOP,
    },
    {
      name: "step 36, e: chooses Nop if the votes have more deps than the owner's",
      n: 5,
      replies: { 2: differs, 3: differs, 4: initial },
      expected: NOP,
    },
    {
      name: "step 36, e: chooses Nop if the instance is known only from a Validate",
      n: 3,
      replies: { 2: validated, 3: initial },
      expected: NOP,
    },
    {
      name: "step 36, e: chooses Nop if no replica knows the instance",
      n: 5,
      replies: { 2: initial, 3: initial, 4: initial },
      expected: NOP,
    },
  ];
  for (const { name, n, replies, expected } of cases) {
    test(name, () => {
      const concluded = concludeRecover({
        thresholds: thresholds(n),
        id: x,
        replies: repliesOf(replies),
      });
      const quorum =
        concluded.kind === "validate" ? { quorum: Object.keys(replies).map(Number) } : {};
      assert.deepEqual(concluded, { ...expected, ...quorum });
    });
  }

  test("replies of two ballots are never counted together", () => {
    const replies = repliesOf({ 2: initial, 3: reply({ ballot: ballot(8, 3) }) });
    assert.throws(
      () => concludeRecover({ thresholds: thresholds(3), id: x, replies }),
      /two ballots/,
    );
  });
});

const fallback = value(deps(y, z));

describe("rules f to i", () => {
  const send = (
    n: number,
    count: number,
    conflicts: Readonly<Record<number, readonly { id: typeof x; committed: boolean }[]>>,
    quorum = [3, 4, 5],
  ) =>
    concludeValidate({
      thresholds: thresholds(n),
      id: x,
      payload: payload(1),
      deps: deps(),
      fallback,
      quorum: quorum.map(replicaId),
      count,
      conflicts: new Map(
        Object.entries(conflicts).map(([from, list]) => [replicaId(Number(from)), list]),
      ),
    });
  const open = (other: typeof x) => ({ id: other, committed: false });
  const cases: readonly { name: string; actual: ReturnType<typeof send>; expected: object }[] = [
    {
      name: "step 40: validation is incomplete until all of Q have replied",
      actual: send(5, 2, { 3: [], 4: [] }),
      expected: { kind: "incomplete" },
    },
    {
      name: "step 40: a reply from outside Q does not replace a missing one",
      actual: send(5, 2, { 2: [], 3: [], 4: [] }),
      expected: { kind: "incomplete" },
    },
    {
      name: "step 41, f: chooses the value if no conflict is reported",
      actual: send(5, 2, { 3: [], 4: [], 5: [] }),
      expected: value(),
    },
    {
      name: "step 42, g: chooses the fallback if a conflict is committed without the dependency",
      actual: send(5, 2, { 3: [], 4: [open(z)], 5: [{ id: z, committed: true }] }),
      expected: fallback,
    },
    {
      name: "step 43, h: chooses the fallback with exactly |Q|-e votes if a conflict's owner is outside Q",
      actual: send(5, 1, { 3: [open(z)], 4: [], 5: [open(y)] }),
      expected: fallback,
    },
    {
      name: "step 44, i: waits with exactly |Q|-e votes if all the conflicts' owners are in Q",
      actual: send(5, 1, { 3: [open(z)], 4: [], 5: [] }),
      expected: { kind: "waitFor", ids: [z] },
    },
    {
      name: "step 44, i: waits for the conflicts with more than |Q|-e votes",
      actual: send(5, 2, { 3: [open(z)], 4: [open(y)], 5: [open(y)] }),
      expected: { kind: "waitFor", ids: [y, z] },
    },
    {
      name: "step 43, h: votes are counted against Q",
      actual: send(5, 2, { 3: [open(x)], 4: [open(y)], 5: [], 1: [] }, [1, 3, 4, 5]),
      expected: fallback,
    },
  ];
  for (const { name, actual, expected } of cases)
    test(name, () => assert.deepEqual(actual, expected));
});

describe("rules j1 to j4", () => {
  const record = (changes: Partial<InstanceRecord>): InstanceRecord => ({
    ...blankInstance(epoch(1), y),
    ...changes,
  });
  const send = (
    records: readonly (InstanceRecord | null)[],
    late: Readonly<Record<number, Ok>> = {},
  ) => {
    const waitFor = [y, z].slice(0, records.length);
    return concludeWaiting({
      thresholds: thresholds(5),
      id: x,
      payload: payload(1),
      deps: deps(),
      fallback,
      quorum: [3, 4, 5].map(replicaId),
      count: 2,
      waitFor,
      conflicts: new Map(waitFor.map((each, i) => [each, records[i] ?? null])),
      late: new Map<ReplicaId, Ok>(repliesOf(late)),
    });
  };
  const wait = { kind: "wait" };
  const nop = record({ phase: "committed", value: "nop" });
  const without = record({ phase: "committed", value: payload(2), deps: deps() });
  const within = record({ phase: "committed", value: payload(2), deps: deps(x) });
  const floor = record({
    phase: "committed",
    value: payload(2),
    deps: { floor: [[replicaId(1), 1 as never]], explicit: [] },
  });
  const cases: readonly { name: string; actual: object; expected: object }[] = [
    {
      name: "waits while nothing is known about the conflicts",
      actual: send([null, record({})]),
      expected: wait,
    },
    {
      name: "step 46, j1: chooses the fallback once a conflict commits without the dependency",
      actual: send([record({}), without]),
      expected: fallback,
    },
    {
      name: "step 46, j1: chooses the fallback even if another conflict has the dependency",
      actual: send([within, without]),
      expected: fallback,
    },
    {
      name: "step 47, j2: chooses the value once each conflict commits as Nop or with the dependency",
      actual: send([nop, within]),
      expected: value(),
    },
    {
      name: "step 47, j2: a dependency through the floor counts",
      actual: send([floor]),
      expected: value(),
    },
    {
      name: "step 47, j2: waits while a conflict is uncommitted",
      actual: send([nop, record({ phase: "accepted", value: payload(2), deps: deps(x) })]),
      expected: wait,
    },
    {
      name: "step 47, j2: a dropped record proves nothing",
      actual: send([within, null]),
      expected: wait,
    },
    {
      name: "step 48, j3: waits if a Waiting count equals n-f-e",
      actual: send([record({ waitingCount: 1 })]),
      expected: wait,
    },
    {
      name: "step 48, j3: chooses the fallback if a Waiting count exceeds n-f-e",
      actual: send([record({}), record({ waitingCount: 2 })]),
      expected: fallback,
    },
    {
      name: "step 49, j4: adopts a late vote",
      actual: send([record({})], { 2: accepted(1, payload(1), deps(z)) }),
      expected: value(deps(z)),
    },
    {
      name: "step 49, j4: a late commit takes precedence over a late vote",
      actual: send([record({})], {
        1: accepted(5, "nop"),
        2: reply({ ...agreed, phase: "committed" }),
      }),
      expected: value(),
    },
    {
      name: "step 49, j4: chooses the fallback after a late reply from the owner",
      actual: send([record({})], { 1: agreed }),
      expected: fallback,
    },
    {
      name: "step 49, j4: keeps waiting after a late reply without a vote",
      actual: send([record({})], { 2: initial }),
      expected: wait,
    },
    {
      name: "step 49, j4: a reply from a member of Q does not count as late",
      actual: send([record({})], { 3: accepted(1, "nop") }),
      expected: wait,
    },
  ];
  for (const { name, actual, expected } of cases)
    test(name, () => assert.deepEqual(actual, expected));
});
