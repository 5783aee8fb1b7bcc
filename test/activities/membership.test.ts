import assert from "node:assert/strict";
import { test } from "node:test";
import { MockActivityEnvironment } from "@temporalio/testing";
import { createActivities } from "../../activities/index.ts";
import { learnIdOf } from "../../protocol/members.ts";
import { noLog as log } from "../support/log.ts";
import { createFakeCluster, fakeReplica, newMember } from "../workflows/support/cluster.ts";

/**
 * Datacenters 1 to 3 vote; 4 has learned and never voted; 5 voted in the first epoch, and has only
 * learned since.
 */
function withLearners() {
  const cluster = createFakeCluster([1, 2, 3, 4, 5]);
  cluster.chain[0] = { epoch: 1, voters: [1, 2, 3, 5] };
  cluster.chain.push({ epoch: 2, voters: [1, 2, 3] });
  const activities = createActivities({ replica: fakeReplica(cluster, 1), log });
  const run = <T>(activity: () => Promise<T>): Promise<T> =>
    new MockActivityEnvironment().run(activity);
  return { cluster, activities, run };
}

// With other storage it would have lost its promises, and peers attach everything that they know of
// a replica to its id.
test("a member keeps its id with other storage only if it has never voted, whatever the request says", async () => {
  const { cluster, activities, run } = withLearners();
  const incarnation = "another";
  const admit = (id: number) =>
    run(() => activities.admitMember({ member: { ...newMember(id), voter: true }, incarnation }));
  assert.equal((await admit(4)).id, 4);
  assert.equal((await admit(5)).id, 6);
  assert.deepEqual(cluster.members.members.map((m) => [m.id, m.incarnation]).slice(3), [
    [4, "another"],
    [5, "store-5"],
    [6, "another"],
  ]);

  const refusal = { type: "badRequest", message: /replica 5 has voted/ };
  await assert.rejects(
    run(() => activities.registerIncarnation({ id: 5, incarnation })),
    refusal,
  );
  const { peerUrl: url } = newMember(5);
  cluster.stores.set(url, { clusterId: "", replica: 0, incarnation });
  const learnId = learnIdOf({ id: 5 as never, incarnation });
  await assert.rejects(
    run(() => activities.beginLearning({ id: 5, url, learnId, sources: [1] })),
    refusal,
  );
});

test("a member that starts to vote while the request is in flight cannot keep its id with other storage", async () => {
  const { cluster, activities, run } = withLearners();
  cluster.consensusMs = 50;
  const incarnation = "another";
  const admitted = run(() =>
    activities.admitMember({ member: { ...newMember(4), voter: true }, incarnation }),
  );
  const registered = run(() => activities.registerIncarnation({ id: 4, incarnation }));
  setTimeout(() => cluster.chain.push({ epoch: 3, voters: [1, 2, 3, 4] }), 10);
  await assert.rejects(registered, /replica 4 has voted/);
  assert.equal((await admitted).id, 6);
});

test("a snapshot transfer does not register new storage for a member that a linearizable read shows to have voted", async () => {
  const { cluster } = withLearners();
  const replica = fakeReplica(cluster, 1);
  const changeMembers = (change, timeoutMs) => {
    cluster.chain = [...cluster.chain, { epoch: 3, voters: [1, 2, 3, 4] }];
    return replica.changeMembers(change, timeoutMs);
  };
  const { beginLearning } = createActivities({ replica: { ...replica, changeMembers }, log });
  const { peerUrl: url } = newMember(4);
  const incarnation = "another";
  cluster.stores.set(url, { clusterId: "", replica: 0, incarnation });
  const request = { id: 4, url, learnId: learnIdOf({ id: 4 as never, incarnation }), sources: [1] };
  await assert.rejects(
    new MockActivityEnvironment().run(beginLearning, request),
    /replica 4 has voted/,
  );
  assert.equal(cluster.members.members.find(({ id }) => id === 4)?.incarnation, "store-4");
});

test("the health check refuses a store that is not empty with a code", async () => {
  const { cluster, activities, run } = withLearners();
  const stores = [
    { clusterId: "another", replica: 1, incarnation: "a" },
    { clusterId: cluster.clusterId, replica: 2, incarnation: "a" },
    { clusterId: "", replica: 0, incarnation: "store-5" },
  ];
  for (const store of stores) {
    cluster.stores.set("http://new", store);
    const { type } = await run(() =>
      activities.healthCheck({ peerUrl: "http://new", id: null }),
    ).catch((error) => error);
    assert.equal(type, "storeNotEmpty");
  }
});
