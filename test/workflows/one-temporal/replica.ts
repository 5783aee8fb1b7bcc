import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { MockActivityEnvironment } from "@temporalio/testing";
import { DefaultLogger } from "@temporalio/worker";
import { createActivities } from "../../../activities/index.ts";
import type { TransferResult } from "../../../activities/learning.ts";
import type { Admitted } from "../../../activities/membership.ts";
import type { ClusterView } from "../../../activities/view.ts";
import type { Replica } from "../../../proposals/api.ts";
import { PeerUnreachable } from "../../../proposals/ports.ts";
import { EpoxyError } from "../../../protocol/errors.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import { createTemporal } from "../../../server/temporal/client.ts";
import { startWorker } from "../../../server/temporal/worker.ts";
import { detailLine } from "../../../workflows/details.ts";
import * as messages from "../../../workflows/messages.ts";
import { noLog as log } from "../../support/log.ts";
import { hangTimeoutMs, scaled, until } from "../../support/wait.ts";
import { createFakeCluster, fakeReplica, newMember } from "../support/cluster.ts";
import { temporal } from "../support/coordinator.ts";
import { recordHistory } from "../support/temporal.ts";

/**
 * A worker that has just started is waited for by the server, but on a busy machine not for long
 * enough. Nothing was sent by then.
 */
async function onceRequested<T>(change: () => Promise<T>): Promise<T> {
  const deadline = Date.now() + hangTimeoutMs;
  for (;;) {
    try {
      return await change();
    } catch (error) {
      if (
        !(error instanceof EpoxyError && error.code === "coordinatorUnreachable") ||
        Date.now() > deadline
      )
        throw error;
    }
  }
}

/** A learner whose sources hold `pages` pages each. Those in `down` do not respond. */
function learner(pages: number) {
  const seen = {
    down: new Set<number>(),
    silentMs: 0,
    calls: [] as string[],
    failed: 0,
    reports: [] as string[],
    pageMs: 0,
  };
  const offered: Partial<Replica> = {
    report: () => ({ self: 4 }) as ReturnType<Replica["report"]>,
    async learnPage({ source, cursor }) {
      if (seen.down.has(source)) {
        seen.failed += 1;
        await sleep(seen.silentMs);
        throw new PeerUnreachable(`replica ${source} is gone`);
      }
      await sleep(seen.pageMs);
      seen.calls.push(`${source}:${cursor}`);
      const next = Number(cursor) + 1;
      return { cursor: String(next), copied: 100, done: next >= pages };
    },
    lag: async () => 3,
    async reportStatus({ learnId }) {
      seen.reports.push(learnId);
    },
  };
  return { seen, replica: offered as Replica };
}

describe("replica workflow, through this datacenter's server and worker", () => {
  async function withDatacenter(
    name: string,
    replica: Replica,
    body: (dc: {
      start(): Promise<void>;
      stop(): Promise<void>;
      temporal: ReturnType<typeof createTemporal>;
    }) => Promise<void>,
  ) {
    const settings = {
      cluster: name,
      address: temporal.address,
      namespace: temporal.namespace ?? "default",
    };
    const self = () => replica.report().self;
    const ownTerm = async () =>
      (await replica.changeMembers(() => null, hangTimeoutMs)).coordinator === self() ? 0 : null;
    const server = createTemporal({ settings, self, clusterId: () => "c1", ownTerm, log });
    let running: { readonly ends: AbortController; readonly done: Promise<void> } | null = null;
    const start = async () => {
      const ends = new AbortController();
      running = {
        ends,
        done: startWorker({ settings, replica, log, signal: ends.signal, shutdownGraceMs: 100 }),
      };
    };
    const stop = async () => {
      running?.ends.abort();
      await running?.done;
    };
    try {
      await start();
      await body({ start, stop, temporal: server });
      await recordHistory(
        temporal,
        `replica-${name}`,
        messages.replicaWorkflowId(name, self() ?? 0),
      );
    } finally {
      await stop();
      await server.close();
    }
  }

  test("fetches a snapshot, catches up, reports; the same learnId only reports again", async () => {
    const { seen, replica } = learner(3);
    await withDatacenter("learn", replica, async ({ temporal: server }) => {
      await server.workflows.beginLearning({ learnId: "a", sources: [1, 2] as never });
      await until("reported", () => seen.reports.length === 1);
      assert.deepEqual(seen.calls, ["1:", "1:1", "1:2"]);
      await server.workflows.beginLearning({ learnId: "a", sources: [1, 2] as never });
      await until("reported again", () => seen.reports.length === 2);
      assert.equal(seen.calls.length, 3);
      await server.workflows.beginLearning({ learnId: "b", sources: [2] as never });
      await until("learned again", () => seen.reports.length === 3);
      assert.deepEqual(seen.calls.slice(3), ["2:", "2:1", "2:2"]);
      const progress = await temporal.client.workflow
        .getHandle(messages.replicaWorkflowId("learn", 4))
        .query(messages.progress);
      assert.deepEqual(
        [progress.stage, progress.copied, progress.lag, progress.source],
        ["joined", 300, 3, 2],
      );
    });
  });

  test("transfers nothing while a paged chain arrives, and starts with the request after it", async () => {
    const { seen, replica } = learner(1);
    await withDatacenter("paged", replica, async ({ temporal: server }) => {
      await server.workflows.beginLearning({ learnId: "a/chain", sources: [] });
      const handle = temporal.client.workflow.getHandle(messages.replicaWorkflowId("paged", 4));
      await until("it waits", async () => (await handle.query(messages.progress)).error !== null);
      await server.workflows.beginLearning({ learnId: "a", sources: [1] as never });
      await until("reported", () => seen.reports.length === 1);
      assert.deepEqual([seen.calls, seen.reports], [["1:"], ["a"]]);
    });
  });

  test("switches to the latest sources when the first ones are gone", async () => {
    const { seen, replica } = learner(3);
    seen.down.add(1);
    await withDatacenter("other-sources", replica, async ({ temporal: server }) => {
      await server.workflows.beginLearning({ learnId: "a", sources: [1] as never });
      await server.workflows.beginLearning({ learnId: "a", sources: [2, 3] as never });
      await until("reported", () => seen.reports.length === 1);
      assert.deepEqual(seen.calls, ["2:", "2:1", "2:2"]);
    });
  });

  test("continues as new while every source fails, and then takes a new list of sources", async () => {
    const { seen, replica } = learner(3);
    seen.down.add(1);
    await withDatacenter("stuck", replica, async ({ temporal: server }) => {
      const workflowId = messages.replicaWorkflowId("stuck", 4);
      const historyEventsMax = 20;
      const { firstExecutionRunId } = await temporal.client.workflow.start("replica", {
        workflowId,
        taskQueue: messages.taskQueueName("stuck", 4),
        args: [{ cluster: "stuck", id: 4, timing: { historyEventsMax } }],
      });
      const request = (source: number) =>
        server.workflows.beginLearning({ learnId: "a", sources: [source] as never });
      await request(1);
      await until("the transfer fails", () => seen.failed > 0);
      await Promise.all(Array.from({ length: historyEventsMax }, () => request(1)));
      const first = temporal.client.workflow.getHandle(workflowId, firstExecutionRunId);
      await until(
        "it has continued as new",
        async () => (await first.describe()).status.name === "CONTINUED_AS_NEW",
      );
      await recordHistory(temporal, "replica-continued", workflowId, firstExecutionRunId);
      await request(2);
      await until("reported", () => seen.reports.length > 0);
      assert.deepEqual(seen.calls, ["2:", "2:1", "2:2"]);
    });
  });

  test("a malformed signal changes nothing, and blocks nothing", async () => {
    const { seen, replica } = learner(3);
    await withDatacenter("wrong-shapes", replica, async ({ temporal: server }) => {
      await server.workflows.beginLearning({ learnId: "a", sources: [1] as never });
      const handle = temporal.client.workflow.getHandle(
        messages.replicaWorkflowId("wrong-shapes", 4),
      );
      for (const name of ["beginLearning", "abortLearning", "configChanged"])
        for (const args of [[], [null]]) await handle.signal(name, ...args);
      await handle.signal("beginLearning", { learnId: "b" });
      await until("reported", () => seen.reports.length === 1);
      assert.equal((await handle.query(messages.progress)).learnId, "a");
    });
  });

  test("resumes in another worker from the last heartbeat", async () => {
    const { seen, replica } = learner(60);
    seen.pageMs = 25;
    await withDatacenter("worker-restart", replica, async ({ start, stop, temporal: server }) => {
      await server.workflows.beginLearning({ learnId: "a", sources: [1] as never });
      await until("in the middle", () => seen.calls.length > 10);
      await stop();
      const before = seen.calls.length;
      await start();
      await until("reported", () => seen.reports.length === 1);
      assert.ok(
        seen.calls.length - before < 60,
        `${seen.calls.length - before} pages were fetched by the second worker`,
      );
    });
  });

  test("stops on request, and an unknown learnId stops nothing", async () => {
    const { seen, replica } = learner(10_000);
    seen.pageMs = 5;
    await withDatacenter("abort", replica, async ({ temporal: server }) => {
      await server.workflows.abortLearning({ learnId: "never begun" });
      await server.workflows.beginLearning({ learnId: "a", sources: [1] as never });
      await until("it receives its snapshot", () => seen.calls.length > 3);
      await server.workflows.abortLearning({ learnId: "b" });
      await server.workflows.abortLearning({ learnId: "a" });
      const handle = temporal.client.workflow.getHandle(messages.replicaWorkflowId("abort", 4));
      await until("idle", async () => (await handle.query(messages.progress)).stage === "idle");
      let before = -1;
      await until("no more pages", async () => {
        const now = seen.calls.length;
        await sleep(50);
        before = now;
        return seen.calls.length === before;
      });
      assert.deepEqual(seen.reports, []);
    });
  });

  test("the server forwards updates to the coordinator, and reports its refusals and its state", async () => {
    const cluster = createFakeCluster([1]);
    await withDatacenter("idle", fakeReplica(cluster, 1), async ({ temporal: server }) => {
      cluster.onLearn = (id, learnId) =>
        void server.workflows.replicaStatusChanged({
          id: id as never,
          status: "learning",
          epoch: 1,
          learnId,
        });
      assert.equal(await server.reconfiguration(), null);
      await server.ensureWorkflows({ self: 1 as never, members: { coordinator: 1 as never } });
      const { generation } = await onceRequested(() =>
        server.workflows.coordinatorUpdate("addReplica", newMember(2)),
      );
      assert.equal(generation, 1);
      const code = (error: unknown) => (error instanceof EpoxyError ? error.code : error);
      assert.equal(
        await server.workflows.coordinatorUpdate("removeReplica", { id: 9 }).catch(code),
        "notFound",
      );
      assert.equal(
        await server.workflows
          .coordinatorUpdate("setReplicas", { replicas: [], expectedGeneration: 7 })
          .catch(code),
        "generationMismatch",
      );
      assert.equal(
        await server.workflows.coordinatorUpdate("noSuchUpdate", {}).catch(code),
        "badRequest",
      );
      await until(
        "settled",
        async () =>
          (await server.reconfiguration())?.phase === "settled" && cluster.voters().length === 2,
      );
    });
  });

  test("a terminated coordinator is given its pending changes, though a request restarts it", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.down.add(newMember(4).peerUrl);
    await withDatacenter("ended", fakeReplica(cluster, 1), async ({ temporal: server }) => {
      cluster.onLearn = (id, learnId) =>
        void server.workflows.replicaStatusChanged({
          id: id as never,
          status: "learning",
          epoch: 1,
          learnId,
        });
      await server.ensureWorkflows({ self: 1 as never, members: { coordinator: 1 as never } });
      await onceRequested(() =>
        server.workflows.coordinatorUpdate("replaceReplica", { id: 3, by: newMember(4) }),
      );
      const run = () => temporal.client.workflow.getHandle(messages.coordinatorWorkflowId("ended"));
      await until("3 waits for 4", async () =>
        (await run().query(messages.reconfiguration)).detail.includes("waits until dc-4"),
      );
      await until("the health check of 4 fails", async () =>
        (await server.reconfiguration())?.steps?.some(({ error }) => error !== null),
      );
      const { steps, replicas, detail } = await run().query(messages.reconfiguration);
      assert.deepEqual(Object.fromEntries(steps.map(({ name, code }) => [name, code])), {
        "dc-3": "waiting",
        "dc-4": "healthCheck",
      });
      assert.equal(detailLine(steps), detail);
      assert.equal(replicas.find(({ name }) => name === "dc-4")?.errorCode, "PeerUnreachable");
      const end = () => run().terminate("by hand");
      await end();
      for (const id of [2, 3]) cluster.down.add(newMember(id).peerUrl);
      await assert.rejects(
        server.workflows.coordinatorUpdate("updateReplica", { id: 2 }),
        { code: "noQuorum" },
        "another one may coordinate",
      );
      // Without a quorum the next one cannot even read the cluster, and is ended, too.
      await assert.rejects(server.workflows.coordinatorUpdate("cancelReconfiguration", {}), {
        code: "outcomeUnknown",
      });
      await end();
      cluster.down.clear();
      cluster.down.add(newMember(4).peerUrl);
      await server.workflows.coordinatorUpdate("updateReplica", { id: 2 });
      cluster.down.clear();
      await until("3 is gone", () => cluster.members.removed.length === 1);
      assert.deepEqual(cluster.voters(), [1, 2, 4]);
      await recordHistory(temporal, "begun-again", messages.coordinatorWorkflowId("ended"));
    });
  });

  test("in a shared Temporal, the former coordinator's run is replaced once the members name a new one", async () => {
    const name = "shared";
    const cluster = createFakeCluster([1, 2]);
    const workflowId = messages.coordinatorWorkflowId(name);
    const taskQueue = async () =>
      (await temporal.client.workflow.getHandle(workflowId).describe()).taskQueue;
    // Datacenter 1 is lost with its worker: its run never ends by itself.
    await temporal.client.workflow.start("coordinator", {
      workflowId,
      taskQueue: messages.taskQueueName(name, 1),
      args: [{ cluster: name, datacenter: 1 }],
    });
    await withDatacenter(name, fakeReplica(cluster, 2), async ({ temporal: server }) => {
      const believed = { self: 2 as never, members: { coordinator: 2 as never } };
      await server.ensureWorkflows(believed);
      assert.equal(
        await taskQueue(),
        messages.taskQueueName(name, 1),
        "what one datacenter believes ends nobody's run",
      );
      cluster.members = { ...cluster.members, coordinator: 2 as never };
      await server.ensureWorkflows(believed);
      assert.equal(await taskQueue(), messages.taskQueueName(name, 2));
      await onceRequested(() => server.workflows.coordinatorUpdate("removeReplica", { id: 1 }));
      await until(
        "1 is removed",
        async () => cluster.voters().join() === "2" && cluster.members.removed.join() === "1",
      );
    });
  });
});

/** Silent: that an activity fails is what some tests are about. */
function environment(
  info: ConstructorParameters<typeof MockActivityEnvironment>[0] = {},
): MockActivityEnvironment {
  return new MockActivityEnvironment(info, { logger: new DefaultLogger("ERROR", () => undefined) });
}

describe("activities", () => {
  test("no replica is admitted beyond what a link of the chain can hold", async () => {
    const full = createFakeCluster(Array.from({ length: fixedLimits.membersMax }, (_, i) => i + 1));
    const { admitMember } = createActivities({ replica: fakeReplica(full, 1), log });
    const input = { member: { ...newMember(40), voter: true }, incarnation: "new" };
    await assert.rejects(environment().run(admitMember, input), /has 32 replicas/);
    assert.equal(full.members.members.length, fixedLimits.membersMax);
  });

  test("a voter's store is not taken for another one", async () => {
    const { registerIncarnation } = createActivities({
      replica: fakeReplica(createFakeCluster([1, 2, 3]), 1),
      log,
    });
    await assert.rejects(
      environment().run(registerIncarnation, { id: 2, incarnation: "other" }),
      /has voted with another store/,
    );
  });

  test("learn resumes where the heartbeat says", async () => {
    const { seen, replica } = learner(5);
    const { learn } = createActivities({ replica, log });
    const context = environment({ heartbeatDetails: { source: 2, cursor: "3", copied: 300 } });
    const result = (await context.run(learn, {
      learnId: "a",
      sources: [1, 2],
      from: null,
      chunkMs: 60_000,
    })) as TransferResult;
    assert.deepEqual(seen.calls, ["2:3", "2:4"]);
    assert.deepEqual([result.done, result.copied], [true, 500]);
  });

  test("learn fails over to the next source, and the transfer restarts", {
    timeout: scaled(10_000),
  }, async () => {
    const { seen, replica } = learner(2);
    seen.down.add(1);
    const { learn } = createActivities({ replica, log });
    const result = (await environment().run(learn, {
      learnId: "a",
      sources: [1, 2],
      from: { source: 1, cursor: "1", copied: 100 },
      chunkMs: 60_000,
    })) as TransferResult;
    assert.deepEqual(seen.calls, ["2:", "2:1"]);
    assert.equal(result.source, 2);
  });

  test("learn waits no longer for a source that hangs than for one that refuses", async () => {
    const { seen, replica } = learner(2);
    seen.down.add(1);
    seen.silentMs = 2_000;
    const { learn } = createActivities({ replica, log });
    const from = { source: 1, cursor: "1", copied: 5_000 };
    await environment().run(learn, { learnId: "a", sources: [1, 2], from, chunkMs: 60_000 });
    assert.deepEqual([seen.calls, seen.failed], [["2:", "2:1"], 2]);
  });

  test("an activity sends heartbeats as long as it runs, with its last details", async () => {
    const { learn } = createActivities({
      replica: {
        async learnPage() {
          await sleep(1_200);
          return { cursor: "1", copied: 7, done: true };
        },
      } as unknown as Replica,
      log,
    });
    const context = environment();
    const beats: unknown[] = [];
    context.on("heartbeat", (details) => beats.push(details));
    await context.run(learn, { learnId: "a", sources: [1], from: null, chunkMs: 60_000 });
    const begun = { source: 1, cursor: "", copied: 0 };
    assert.deepEqual(beats, [begun, begun, { source: 1, cursor: "1", copied: 7 }]);
  });

  test("an admission that is run twice gives one id", async () => {
    const cluster = createFakeCluster([1]);
    const { admitMember } = createActivities({ replica: fakeReplica(cluster, 1), log });
    const input = { member: { ...newMember(2), voter: true }, incarnation: "x" };
    const first = (await environment().run(admitMember, input)) as Admitted;
    const second = (await environment().run(admitMember, input)) as Admitted;
    assert.deepEqual([first.id, second.id, cluster.members.nextId], [2, 2, 3]);
  });

  test("a new replica under the name and address of a voter gets an id of its own", async () => {
    const cluster = createFakeCluster([1, 2]);
    const { admitMember } = createActivities({ replica: fakeReplica(cluster, 1), log });
    const input = { member: { ...newMember(2), voter: true }, incarnation: "x" };
    const ids = [
      await environment().run(admitMember, input),
      await environment().run(admitMember, input),
    ].map((a) => (a as Admitted).id);
    assert.deepEqual(ids, [3, 3]);
    assert.deepEqual(
      cluster.members.members.map(({ incarnation }) => incarnation),
      ["store-1", "store-2", "x"],
    );
  });

  test("only the coordinator's datacenter changes members", async () => {
    const cluster = createFakeCluster([1, 2]);
    const { dropMember } = createActivities({ replica: fakeReplica(cluster, 2), log });
    await assert.rejects(() => environment().run(dropMember, { id: 5 }), {
      type: "notCoordinator",
      nonRetryable: true,
    });
  });

  test("a change of voters decided upon an outdated epoch does nothing", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.chain.push({ epoch: 2, voters: [1, 2] });
    const { changeVoters } = createActivities({ replica: fakeReplica(cluster, 1), log });
    const view = (await environment().run(changeVoters, {
      epoch: 1,
      voters: [1, 2, 3, 4],
    })) as ClusterView;
    assert.deepEqual([view.epoch, view.voters], [2, [1, 2]]);
  });
});
