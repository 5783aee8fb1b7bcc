/** A learner's report to the coordinator. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setCoordinator } from "../../protocol/members.ts";
import { formed } from "../support/virtual-cluster.ts";

test("a learner reports to the coordinator in its snapshot, not to the one in the newest link", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.replica(2).changeMembers((members) => setCoordinator(members, 2), 5_000);
  cluster.disableAutoLearn();
  await cluster.join(4);
  // Another process than the one that receives the snapshot, so it has not read the members yet.
  const { replica: worker } = await cluster.start(4, { loops: "sync" });
  for (let cursor = "", done = false; !done; )
    ({ cursor, done } = await cluster.replica(4).learnPage({ source: 1, cursor }));
  const reportedTo: number[] = [];
  cluster.intercept(({ to, request }) => {
    if (request.kind === "updateReplicaStatus") reportedTo.push(to);
    return "deliver";
  });
  await worker.reportStatus({ learnId: "learn-4" });
  assert.deepEqual(reportedTo, [2]);
});
