/** RECONFIGURE step 1a: which outgoing voters wait. one-temporal/demotion.ts runs whole changes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { learnIdOf } from "../../protocol/members.ts";
import { accept } from "../../workflows/accept.ts";
import {
  adopt,
  neededVoters,
  nextStep,
  type Plannable,
  plannedVoters,
} from "../../workflows/plan.ts";
import { initialState } from "../../workflows/state.ts";
import { createFakeCluster, newMember } from "./support/cluster.ts";

const learner = (id: number) => ({ ...newMember(id), voter: false });

/**
 * The state after these requests. `joining` are members that are to vote, and have not learned yet.
 */
function requested({ voters = [1, 2, 3], joining = [], down = [] }, ...requests): Plannable {
  const { members } = createFakeCluster([...voters, ...joining]);
  const peers = members.members
    .slice(1)
    .map(({ id }) => ({ id, reachable: !down.includes(id), lag: 0 }));
  const view = { clusterId: "c", self: 1, epoch: 2, voters, members, peers };
  let desired = adopt(initialState().desired, view, 1);
  for (const [name, argument] of requests) ({ desired } = accept(desired, view, 1, name, argument));
  return { desired, view, learned: {} };
}

test("only the surplus steps down: an unreachable voter first, and the coordinator last", () => {
  const replicas = [learner(1), learner(2), learner(3), newMember(4), newMember(5), newMember(6)];
  assert.deepEqual(
    neededVoters(requested({ voters: [1, 2, 3, 4], down: [2] }, ["setReplicas", { replicas }])),
    [1, 3],
  );
  assert.deepEqual(
    neededVoters(requested({ voters: [1, 2, 3, 4, 5] }, ["setReplicas", { replicas }])),
    [1],
  );
});

test("a healthy voter does not step down in favor of an unreachable one that is being replaced", () => {
  const requests = [
    ["replaceReplica", { id: 2, by: newMember(6) }],
    ["removeReplica", { id: 3 }],
  ];
  assert.equal(plannedVoters(requested({ down: [2] }, ...requests), [], [3]), null);
  assert.equal(
    plannedVoters(requested({ voters: [1, 2, 3, 4], down: [2] }, ...requests), [], [3]),
    null,
  );
  assert.deepEqual(
    plannedVoters(requested({ voters: [1, 2, 3, 4] }, ...requests), [], [3]),
    [1, 2, 4],
  );
});

test("a rejoin removes the lost voter without waiting for its successor", () => {
  const state = requested(
    { down: [3] },
    ["removeReplica", { id: 3 }],
    ["addReplica", newMember(3)],
  );
  assert.deepEqual(
    [nextStep(state, "x3")?.kind, plannedVoters(state, [], [3])],
    ["markLeaving", [1, 2]],
  );
});

test("a waiting voter's new address is recorded at once, and its new role once its successor is a member", () => {
  const request = [
    "setReplicas",
    {
      replicas: [
        newMember(1),
        newMember(2),
        { ...learner(3), apiUrl: "http://moved:1" },
        newMember(4),
      ],
    },
  ];
  assert.deepEqual(nextStep(requested({}, request), "r3"), { kind: "update", voter: true });
  assert.deepEqual(nextStep(requested({ joining: [4] }, request), "r3"), {
    kind: "update",
    voter: false,
  });
});

test("with nine voters, the demotion and the promotion share an epoch", () => {
  const voters = [1, 2, 3, 4, 5, 6, 7, 8, 9];
  const learning = requested({ voters, joining: [10] }, ["removeReplica", { id: 9 }]);
  const ready = { ...learning, learned: { 10: learnIdOf(learning.view.members.members.at(-1)) } };
  assert.deepEqual([neededVoters(learning), neededVoters(ready)], [[9], []]);
  assert.deepEqual(
    [plannedVoters(ready, [], [9]), plannedVoters(ready, [10], [9])],
    [null, voters.with(8, 10)],
  );
});

test("healthy voters that are added again at their addresses step down, one at a time", () => {
  const again = (id: number) => [
    ["removeReplica", { id }],
    ["addReplica", newMember(id)],
  ];
  assert.deepEqual(plannedVoters(requested({}, ...again(3)), [], [3]), [1, 2]);
  const both = requested({}, ...again(2), ...again(3));
  assert.deepEqual(plannedVoters(both, [], [2, 3]), [1, 3]);
  assert.equal(plannedVoters({ ...both, view: { ...both.view, voters: [1, 3] } }, [], [3]), null);
});

test("a coordinator that has adopted more than nine voters accepts removals, and no addition", () => {
  const cluster = { voters: [1, 2, 3, 4, 5, 6, 7], joining: [8, 9, 10, 11] };
  assert.equal(requested(cluster, ["removeReplica", { id: 2 }]).desired.wanted.length, 10);
  assert.throws(() => requested(cluster, ["addReplica", newMember(12)]), /at most 9/);
});
