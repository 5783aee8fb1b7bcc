/** What the server's client costs in Temporal: queries, and workflows that stay open. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createTemporal } from "../../../server/temporal/client.ts";
import { openClient } from "../../../server/temporal/connection.ts";
import { createCoordinatorQuery } from "../../../server/temporal/coordinator-query.ts";
import { replicaWorkflowId } from "../../../workflows/messages.ts";
import { until } from "../../support/wait.ts";
import { newMember } from "../support/cluster.ts";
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
