/** What the server's client costs in Temporal: queries, and workflows that stay open. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Worker } from "@temporalio/worker";
import { createActivities } from "../../../activities/index.ts";
import { createTemporal } from "../../../server/temporal/client.ts";
import { openClient } from "../../../server/temporal/connection.ts";
import { createCoordinatorQuery } from "../../../server/temporal/coordinator-query.ts";
import { workflowBundle } from "../../../server/temporal/workflow-bundle.ts";
import {
  coordinatorWorkflowId,
  replicaWorkflowId,
  taskQueueName,
  waitingMemo,
} from "../../../workflows/messages.ts";
import { hangTimeoutMs, until } from "../../support/wait.ts";
import { createFakeCluster, fakeReplica, newMember } from "../support/cluster.ts";
import { log, temporal, withCoordinator } from "../support/coordinator.ts";

const settingsOf = (cluster: string) => ({
  cluster,
  address: temporal.address,
  namespace: "default",
});

test("polling a settled cluster costs one query in ten seconds, and a change that was sent elsewhere shows at once", (t) =>
  withCoordinator(
    [1, 2, 3],
    "polled",
    { refreshMs: 3_600_000 },
    async ({ name, cluster, handle, update, settled }) => {
      let nowMs = 0;
      const open = openClient(settingsOf(name), log);
      t.after(open.close);
      const query = createCoordinatorQuery(open, settingsOf(name), { monotonicMs: () => nowMs });
      const { mock } = t.mock.method(open.client.workflowService, "queryWorkflow");
      const untilCached = () =>
        until("the state is cached", async () => {
          mock.resetCalls();
          return (await query())?.phase === "settled" && mock.callCount() === 0;
        });
      await untilCached();
      for (nowMs = 1_000; nowMs <= 30_000; nowMs += 1_000)
        assert.equal((await query())?.phase, "settled");
      assert.equal(mock.callCount(), 3);

      cluster.down.add(newMember(4).peerUrl);
      for (const send of [
        () => update("addReplica", newMember(4)),
        () => handle.signal("addReplica", newMember(4)),
      ]) {
        await send();
        const { phase, generation } = await query();
        assert.equal(phase, "checking");
        await settled((await update("cancelReconfiguration", { generation })).generation);
        await untilCached();
      }
      await handle.terminate();
      assert.equal(await query(), null);
    },
  ));

test("the workflow of a removed replica ends without a worker, and its server does not start it again", async () => {
  const startServer = async (self, removed, isRemoved = false) => {
    const server = createTemporal({
      settings: settingsOf("shrunk"),
      self: () => self,
      clusterId: () => "c1",
      ownTerm: async () => null,
      log,
    });
    await server
      .ensureWorkflows({ self, members: { coordinator: 1 as never, removed }, isRemoved })
      .finally(server.close);
  };
  const runOf = (id: number) =>
    temporal.client.workflow.getHandle(replicaWorkflowId("shrunk", id)).describe();
  const statuses = () => Promise.all([2, 3, 4].map(async (id) => (await runOf(id)).status.name));
  for (const id of [2, 3, 4]) await startServer(id, []);
  const { runId } = await runOf(3);
  // Replica 5 had its workflow in another Temporal.
  await startServer(2, [5, 3]);
  assert.deepEqual(await statuses(), ["RUNNING", "TERMINATED", "RUNNING"]);
  await startServer(3, [3]);
  assert.equal((await runOf(3)).runId, runId);
  await startServer(4, [], true);
  assert.deepEqual(await statuses(), ["RUNNING", "TERMINATED", "TERMINATED"]);
});

test("a run that the workers cannot replay is replaced, and its waiting changes are kept", async (t) => {
  const cluster = "rolled-back";
  const taskQueue = taskQueueName(cluster, 1);
  const workflowId = coordinatorWorkflowId(cluster);
  const wanted = [{ ...newMember(4), ticket: "t1", id: null, voter: true }];
  const first = await temporal.client.workflow.start("coordinator", {
    taskQueue,
    workflowId,
    args: [{ cluster, datacenter: 1 }],
    memo: { [waitingMemo]: { wanted, after: [] } },
    workflowTaskTimeout: 2_000,
  });
  // As a newer build would, this completes the first task with a command that today's code lacks.
  const { workflowService } = temporal.client;
  const namespace = "default";
  const { taskToken } = await temporal.connection.withDeadline(Date.now() + hangTimeoutMs, () =>
    workflowService.pollWorkflowTaskQueue({ namespace, taskQueue: { name: taskQueue } }),
  );
  const timer = { timerId: "99", startToFireTimeout: { nanos: 1e6 } };
  const commands = [{ commandType: 3, startTimerCommandAttributes: timer }];
  await workflowService.respondWorkflowTaskCompleted({ namespace, taskToken, commands });

  const replicas = createFakeCluster([1, 2, 3]);
  replicas.down.add(newMember(4).peerUrl);
  const worker = await Worker.create({
    connection: temporal.nativeConnection,
    taskQueue,
    workflowBundle: await workflowBundle(),
    activities: createActivities({ replica: fakeReplica(replicas, 1), log }),
    shutdownGraceTime: 0,
    debugMode: true,
  });
  const server = createTemporal({
    settings: settingsOf(cluster),
    self: () => 1,
    clusterId: () => "c1",
    ownTerm: async () => 0,
    log,
  });
  t.after(server.close);
  const latest = temporal.client.workflow.getHandle(workflowId);
  await worker.runUntil(async () => {
    await until("the task keeps failing", async () => {
      const { raw } = await latest.describe();
      return raw.pendingWorkflowTask?.attempt >= 3;
    });
    await server.ensureWorkflows({ self: 1, members: { coordinator: 1 } });
    assert.notEqual((await latest.describe()).runId, first.firstExecutionRunId);
    await until("the new run continues the addition", async () =>
      (await server.reconfiguration())?.replicas.some(({ name }) => name === newMember(4).name),
    );
    await latest.terminate();
  });
});
