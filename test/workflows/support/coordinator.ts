/**
 * A coordinator workflow in a real Temporal, one for all tests of the process, with the real
 * activities over a cluster in memory.
 */
import assert from "node:assert/strict";
import { after, before } from "node:test";
import { type WorkflowHandle, WorkflowUpdateFailedError } from "@temporalio/client";
import { ApplicationFailure, type PayloadCodec } from "@temporalio/common";
import type { TestWorkflowEnvironment } from "@temporalio/testing";
import { Worker, type WorkflowBundleOption } from "@temporalio/worker";
import { createActivities } from "../../../activities/index.ts";
import { workflowBundle } from "../../../server/temporal/workflow-bundle.ts";
import type { coordinator } from "../../../workflows/coordinator.ts";
import * as messages from "../../../workflows/messages.ts";
import { hangTimeoutMs, until } from "../../support/wait.ts";
import { changeUpdate } from "./changes.ts";
import { createFakeCluster, type FakeCluster, fakeReplica } from "./cluster.ts";
import { recordHistory, startTemporal } from "./temporal.ts";

const TIMING: Partial<messages.Timing> = {
  retryFirstMs: 20,
  retryMaxMs: 200,
  batchMs: 300,
  failedHoldMs: 300,
  pollFirstMs: 300,
  pollMaxMs: 600,
  refreshMs: 60_000,
};
export const log = { debug() {}, info() {}, warn() {}, error() {} };

export let temporal: TestWorkflowEnvironment;
let bundle: WorkflowBundleOption;
let runs = 0;

before(async () => {
  // The bundle is made beforehand: a change waits for a worker for some seconds only.
  [temporal, bundle] = await Promise.all([startTemporal(), workflowBundle()]);
});
after(() => temporal.teardown());

export type Run = {
  readonly cluster: FakeCluster;
  readonly name: string;
  readonly handle: WorkflowHandle<typeof coordinator>;
  update<N extends messages.ChangeName>(
    name: N,
    argument: messages.Changes[N],
  ): Promise<messages.Accepted>;
  settled(generation: number): Promise<void>;
  now(): Promise<messages.Reconfiguration>;
};

/**
 * One coordinator with its worker over `ids`, ended when `body` is. Its history is kept as `shape`
 * when RECORD_HISTORIES is set.
 */
export async function withCoordinator(
  ids: readonly number[],
  shape: string,
  timing: Partial<messages.Timing>,
  body: (run: Run) => Promise<void>,
  cluster = createFakeCluster(ids),
  { ends = true, codec }: { readonly ends?: boolean; readonly codec?: PayloadCodec } = {},
): Promise<void> {
  const name = `test${++runs}`;
  const taskQueue = messages.taskQueueName(name, 1);
  const worker = await Worker.create({
    connection: temporal.nativeConnection,
    taskQueue,
    workflowBundle: bundle,
    activities: createActivities({
      replica: fakeReplica(cluster, cluster.members.coordinator),
      log,
    }),
    shutdownGraceTime: 0,
    // Runs the workflows in this thread. Another thread for each worker would take most of the time
    // of these tests.
    debugMode: true,
    maxHeartbeatThrottleInterval: 50,
    ...(codec && { dataConverter: { payloadCodecs: [codec] } }),
  });
  const input: messages.CoordinatorInput = {
    cluster: name,
    datacenter: 1,
    timing: { ...TIMING, ...timing },
  };
  await worker.runUntil(async () => {
    const started = await temporal.client.workflow.start<typeof coordinator>("coordinator", {
      taskQueue,
      workflowId: messages.coordinatorWorkflowId(name),
      args: [input],
    });
    // Without its run id: it goes on under new ones.
    const handle = temporal.client.workflow.getHandle<typeof coordinator>(started.workflowId);
    cluster.onLearn = (id, learnId) =>
      void handle.signal(messages.replicaStatusChanged, {
        id,
        status: "learning",
        epoch: 1,
        learnId,
      });
    const now = () => handle.query(messages.reconfiguration);
    const settled = async (generation: number) => {
      const wait = () =>
        handle.executeUpdate(messages.awaitSettled, { args: [{ generation, ms: hangTimeoutMs }] });
      // A run that ends responds at once, or drops the update. Then the client retries with the
      // next run.
      await until(`generation ${generation} settled`, () =>
        wait().then(
          (response) => response.settled,
          () => false,
        ),
      );
    };
    try {
      await body({
        cluster,
        name,
        handle,
        now,
        settled,
        update: (change, argument) =>
          handle.executeUpdate(changeUpdate(change), { args: [argument] }),
      });
      await recordHistory(temporal, shape, started.workflowId, started.firstExecutionRunId);
    } finally {
      if (ends) await handle.terminate("the test is over").catch(() => undefined);
    }
  });
}

/** Only those of the sender's doing have a code. */
export async function refusal(
  request: Promise<unknown>,
): Promise<{ code: string | null | undefined; message: string }> {
  try {
    await request;
  } catch (error) {
    assert.ok(error instanceof WorkflowUpdateFailedError, String(error));
    assert.ok(error.cause instanceof ApplicationFailure);
    return { code: error.cause.type, message: error.cause.message };
  }
  throw new assert.AssertionError({ message: "it was accepted" });
}

/**
 * A change to these voters that happens without this coordinator's knowledge must not be undone.
 */
export async function leavesAsItIs(
  { cluster, now, handle }: Run,
  voters: readonly number[],
  become: () => void,
): Promise<void> {
  await until("it is idle", async () => (await now()).phase === "settled");
  const { generation } = await now();
  become();
  await handle.signal(messages.lookAgain);
  await until(
    "it has looked",
    async () => (await now()).generation > generation && (await now()).phase === "settled",
  );
  assert.deepEqual(
    cluster.members.members.map(({ id, leaving }) => [id, leaving]),
    voters.map((id) => [id, false]),
  );
  assert.deepEqual(cluster.voters(), voters);
}
