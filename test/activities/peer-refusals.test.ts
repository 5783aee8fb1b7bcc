/** A joining datacenter's refusal reaches the coordinator's workflow as the type of a failure. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MockActivityEnvironment } from "@temporalio/testing";
import { activity } from "../../activities/failures.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { createMemoryCluster } from "../support/steady-cluster.ts";

async function joining(t) {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  await cluster.form(1);
  const url = "http://site-2.test";
  const requestLearning = (id: number) =>
    new MockActivityEnvironment().run(() =>
      activity(() => cluster.replica(1).requestLearning({ id, url, learnId: "l", sources: [1] })),
    );
  return { cluster, requestLearning };
}

test("a datacenter that cannot use its Temporal is retried", async (t) => {
  const { cluster, requestLearning } = await joining(t);
  cluster.process(2).learnings.push = () => {
    throw new EpoxyError("notReady", "any words");
  };
  await assert.rejects(requestLearning(2), { type: "peerWithoutTemporal", nonRetryable: false });
});

test("a store that has just become another replica's is refused as not empty", async (t) => {
  const { cluster } = await joining(t);
  const links = await cluster.replica(1).chain();
  const requests = [
    { kind: "beginLearning", learnId: "l", clusterName: "test", links, sources: [1] },
  ];
  const [, second] = await Promise.all(
    [2, 3].map((id) =>
      cluster.replica(2).handle({ header: cluster.replica(1).header(id), requests }),
    ),
  );
  assert.equal(second.replies[0].code, "storeNotEmpty");
});
