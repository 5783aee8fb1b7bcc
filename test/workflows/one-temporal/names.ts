/** Temporal may be run by a third party, so it must never see the names of keys. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { PayloadCodec } from "@temporalio/common";
import { Worker } from "@temporalio/worker";
import { createActivities } from "../../../activities/index.ts";
import type { ReplicaId } from "../../../protocol/types.ts";
import { workflowBundle } from "../../../server/temporal/workflow-bundle.ts";
import * as messages from "../../../workflows/messages.ts";
import { createMemoryCluster } from "../../support/steady-cluster.ts";
import { set } from "../../support/virtual-cluster.ts";
import { until } from "../../support/wait.ts";
import { log, temporal } from "../support/coordinator.ts";

/** All texts and bytes in it, and what they are if they are base64, twice over. */
function textsIn(value: unknown, depth = 2): string[] {
  if (value instanceof Uint8Array) return textsIn(Buffer.from(value).toString("latin1"), depth);
  if (typeof value === "object" && value !== null)
    return Object.entries(value).flatMap((entry) => entry.flatMap((one) => textsIn(one, depth)));
  if (typeof value !== "string") return [];
  const inside = depth === 0 ? [] : (value.match(/[\w+/-]{8,}/g) ?? []);
  return [
    value,
    ...inside.flatMap((part) => textsIn(Buffer.from(part, "base64").toString("latin1"), depth - 1)),
  ];
}

test("a snapshot transfer leaves no name of a key in heartbeats or in the history", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  await cluster.begin();
  for (let i = 0; i < 30; i++) {
    const commands = [set(`patients/jane.doe.${i}`, "her-value")];
    await cluster
      .replica(1)
      .propose({ commands, idempotencyKey: `bill-of-jane.doe-${i}`, timeoutMs: 5_000 });
  }
  await cluster.join(2);
  Object.assign(cluster.limits, { snapshotPageEntries: 4, snapshotPagesTogether: 3 });

  const given: unknown[] = [];
  const codec: PayloadCodec = {
    async encode(payloads) {
      given.push(...payloads);
      return payloads;
    },
    decode: async (payloads) => payloads,
  };
  const activities = createActivities({ replica: cluster.replica(2), log });
  const taskQueue = messages.taskQueueName("names", 2);
  const worker = await Worker.create({
    connection: temporal.nativeConnection,
    taskQueue,
    workflowBundle: await workflowBundle(),
    // Each page is a result of its own: otherwise only a transfer of more than a minute leaves a
    // cursor in the history.
    activities: {
      ...activities,
      learn: (input: Parameters<typeof activities.learn>[0]) =>
        activities.learn({ ...input, chunkMs: 0 }),
    },
    shutdownGraceTime: 0,
    debugMode: true,
    dataConverter: { payloadCodecs: [codec] },
  });
  await worker.runUntil(async () => {
    const workflowId = messages.replicaWorkflowId("names", 2);
    const handle = await temporal.client.workflow.start("replica", {
      taskQueue,
      workflowId,
      args: [{ cluster: "names", id: 2 }],
    });
    await handle.signal(messages.beginLearning, { learnId: "a", sources: [1 as ReplicaId] });
    await until(
      "it has its snapshot",
      async () => (await handle.query(messages.progress)).stage === "joined",
    );
    const { events } = await handle.fetchHistory();
    const texts = textsIn([events, given]);
    assert.ok(
      texts.filter((text) => text.startsWith('{"copy":')).length > 20,
      "the cursors are among them, decoded",
    );
    assert.deepEqual(
      texts.filter((text) => /jane|her-value/.test(text)),
      [],
    );
    await handle.terminate("the test is over");
  });
  assert.equal(await cluster.local(2, "patients/jane.doe.29"), "her-value");
});
