/** A Temporal that was restored, and what operators do to the workflows in its UI. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { describe, type TestContext, test } from "node:test";
import { MockActivityEnvironment } from "@temporalio/testing";
import { createActivities } from "../../../activities/index.ts";
import { EpoxyError } from "../../../protocol/errors.ts";
import { planDigest, withFields } from "../../../protocol/members.ts";
import { createTemporal } from "../../../server/temporal/client.ts";
import * as messages from "../../../workflows/messages.ts";
import { initialState } from "../../../workflows/state.ts";
import { until } from "../../support/wait.ts";
import { createFakeCluster, fakeReplica, newMember } from "../support/cluster.ts";
import { log, type Run, refusal, temporal, withCoordinator } from "../support/coordinator.ts";

const namespace = "default";
const MOVED = "http://10.9.0.2:7111";
const unknown = () => new EpoxyError("outcomeUnknown", "no quorum has responded");
const namesOf = ({ cluster }: Run) => cluster.members.members.map(({ name }) => name);
const historyOf = async ({ handle }: Run) =>
  (await handle.query(messages.history)).map(({ text }) => text).join("\n");
const untilNoted = (run: Run, text: RegExp) =>
  until(`the history has ${text}`, async () => text.test(await historyOf(run).catch(() => "")));
const untilFailing = ({ now }: Run) =>
  until("a step fails", async () => (await now()).replicas.some(({ error }) => error));
const untilIdle = ({ now }: Run) =>
  until("it is idle", async () => (await now().catch(() => null))?.phase === "settled");
const three = (shape: string, body: (run: Run) => Promise<void>, timing = {}) =>
  withCoordinator([1, 2, 3], shape, timing, async (run) => {
    await untilIdle(run);
    await body(run);
  });

/** A server that has just started, and so checks the workflows at once. */
async function startServer(t: TestContext, { name, cluster }: Run) {
  const server = createTemporal({
    settings: { cluster: name, address: temporal.address, namespace },
    self: () => 1,
    clusterId: () => "c1",
    ownTerm: async () => 0,
    digest: () => planDigest(cluster.members),
    log,
  });
  t.after(server.close);
  await server.ensureWorkflows({ self: 1, members: cluster.members });
  return server;
}

/** With the defaults of the UI, which apply all later signals and updates again. */
function reset(workflowId: string, event, runId?: string) {
  return temporal.client.workflowService.resetWorkflowExecution({
    namespace,
    workflowExecution: { workflowId, runId },
    workflowTaskFinishEventId: event.eventId,
    requestId: randomUUID(),
  });
}
const isTaskEnd = (event) => event.workflowTaskCompletedEventAttributes;

/** Requests an addition that cannot begin, and a removal that waits for it. */
async function withWaitingRemoval(run: Run): Promise<number> {
  run.cluster.down.add(newMember(4).peerUrl);
  await run.update("addReplica", newMember(4));
  const { generation } = await run.update("removeReplica", { id: 3 });
  await untilFailing(run);
  return generation;
}

async function assertDropped(run: Run, generation: number, requests: string): Promise<void> {
  await untilNoted(run, /dropped/);
  await untilIdle(run);
  const wait = run.handle.executeUpdate(messages.awaitSettled, { args: [{ generation, ms: 1 }] });
  const { code, message } = await refusal(wait);
  assert.equal(code, "dropped");
  assert.ok(message.includes(`dropped: ${requests}. `), message);
  const { dropped, generation: current } = await run.now();
  assert.equal(dropped.at(-1).to, generation);
  await run.settled(current);
}

describe("a restored coordinator (RECONFIGURE 1b)", () => {
  test("keeps the addresses, roles and learners of the time after the backup", () =>
    three("restored-idle", async (run) => {
      const { cluster, handle } = run;
      const learner = { ...cluster.members.members[0], ...newMember(4), id: 4, voter: false };
      const { members } = withFields(withFields(cluster.members, 2, { peerUrl: MOVED }), 3, {
        voter: false,
      });
      const later = { ...cluster.members, nextId: 5, members: [...members, learner] };
      cluster.members = later;
      for (const id of [3, 4]) {
        const { peerUrl, incarnation } = later.members[id - 1];
        cluster.stores.set(peerUrl, { clusterId: "c1", replica: id, incarnation });
      }
      cluster.chain.push({ epoch: 2, voters: [1, 2] });
      await handle.signal(messages.lookAgain);
      await untilNoted(run, /changed without this workflow/);
      await untilIdle(run);
      assert.deepEqual(cluster.members, later);
      assert.doesNotMatch(await historyOf(run), /dropped/);
    }));

  test("in the middle of a move keeps the later addresses, and names the move as dropped", () =>
    three("restored-moving", async (run) => {
      const { cluster, update } = run;
      cluster.beforeChange = () => Promise.reject(unknown());
      await update("updateReplica", { id: 2, peerUrl: "http://10.8.0.2:7111" });
      const last = await update("updateReplica", { id: 3, peerUrl: "http://10.8.0.3:7111" });
      await untilFailing(run);
      // The backup is from here. Both members have moved once more since.
      const members = cluster.members.members.map((m) => ({
        ...m,
        peerUrl: `http://10.9.0.${m.id}:7111`,
      }));
      cluster.members = { ...cluster.members, members };
      cluster.beforeChange = undefined;
      await assertDropped(run, last.generation, "update 2 (dc-2), update 3 (dc-3)");
      assert.deepEqual(cluster.members.members, members);
    }));

  test("does not demote a voter whose removal was cancelled since", () =>
    three("restored-demoting", async (run) => {
      const { cluster, update } = run;
      cluster.voterChangesAway = Number.POSITIVE_INFINITY;
      await update("removeReplica", { id: 3 });
      await untilFailing(run);
      cluster.members = withFields(cluster.members, 3, { leaving: false });
      await untilNoted(run, /changed without this workflow/);
      cluster.voterChangesAway = 0;
      await untilIdle(run);
      assert.deepEqual(cluster.chain, [{ epoch: 1, voters: [1, 2, 3] }]);
    }));

  test("does not take an empty store at a learner's former address for that learner", () =>
    three("restored-learning", async (run) => {
      const { cluster, update } = run;
      cluster.loseReports = Number.POSITIVE_INFINITY;
      await update("addReplica", { ...newMember(4), voter: false });
      await until("the transfer has begun", () => cluster.learning.length > 0);
      const { peerUrl } = newMember(4);
      cluster.down.add(peerUrl);
      await untilFailing(run);
      const later = withFields(cluster.members, 4, { peerUrl: MOVED });
      cluster.members = later;
      cluster.stores.set(MOVED, cluster.stores.get(peerUrl));
      cluster.stores.set(peerUrl, { clusterId: "", replica: 0, incarnation: "another" });
      const written = new Set();
      cluster.beforeChange = async ({ members }) => void written.add(members[3].incarnation);
      cluster.loseReports = 0;
      cluster.down.clear();
      await untilIdle(run);
      assert.deepEqual([...written], [later.members[3].incarnation]);
    }));

  test("does not pass on its requests again after a hand-over that was cancelled since", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.members = { ...cluster.members, coordinator: 2, term: 1 };
    const { handOver } = createActivities({ replica: fakeReplica(cluster, 1), log });
    const input = { to: 2, wanted: [], pending: [{ name: "goOnWith", argument: {} }] };
    await new MockActivityEnvironment().run(handOver, input);
    assert.deepEqual(cluster.forwarded, []);
  });

  test("applies a server's request to today's members", (t) =>
    three("restored-asked", async (run) => {
      const { cluster, settled } = run;
      const server = await startServer(t, run);
      await untilIdle(run);
      cluster.members = withFields(cluster.members, 2, { peerUrl: MOVED });
      const accepted = await server.workflows.coordinatorUpdate("removeReplica", { id: 3 });
      await settled(accepted.generation);
      assert.deepEqual(namesOf(run), ["dc-1", "dc-2"]);
      assert.equal(cluster.members.members[1].peerUrl, MOVED);
    }));

  test("passes no outdated replacement on to the next run", (t) =>
    three("restored-memo", async (run) => {
      const { cluster, handle, update } = run;
      cluster.down.add(newMember(4).peerUrl);
      const { generation } = await update("replaceReplica", { id: 3, by: newMember(4) });
      await untilFailing(run);
      await handle.terminate();
      cluster.members = withFields(cluster.members, 2, { peerUrl: MOVED });
      cluster.down.clear();
      await startServer(t, run);
      await assertDropped(run, generation, "add dc-4, remove 3 (dc-3)");
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
    }));
});

describe("a write of the coordinator's own is not taken for a restore (RECONFIGURE 1b)", () => {
  test("a cancelled addition stays cancelled when its write commits late", () =>
    three("late-write", async (run) => {
      const { cluster, handle, update, settled } = run;
      let late = null;
      cluster.beforeChange = async (next) => {
        if (next.members.length === 3) return;
        late = next;
        throw unknown();
      };
      const { generation } = await update("addReplica", newMember(4));
      await until("the admission is proposed", () => late !== null);
      await settled((await update("cancelReconfiguration", { generation })).generation);
      // The quorum is back, and a recovery commits the proposal.
      cluster.beforeChange = undefined;
      cluster.members = late;
      await handle.signal(messages.lookAgain);
      await until("it has acted", () => cluster.voters().includes(4) || namesOf(run).length === 3);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
    }));

  test("a run that continues as new keeps a waiting addition", () =>
    three(
      "continued-in-doubt",
      async (run) => {
        const { cluster, handle, update } = run;
        const { runId } = await handle.describe();
        cluster.down.add(newMember(4).peerUrl);
        await update("addReplica", newMember(4));
        // The next write commits, but no attempt learns of it.
        cluster.beforeChange = async (next) => {
          cluster.members = next;
          throw unknown();
        };
        await update("updateReplica", { id: 2, apiUrl: "http://10.9.0.2:7110" });
        await until("it has continued as new", async () => {
          const status = { id: 9, status: "active", epoch: 1 };
          await handle.signal(messages.replicaStatusChanged, status).catch(() => {});
          return (await handle.describe()).runId !== runId;
        });
        cluster.beforeChange = undefined;
        cluster.down.clear();
        await untilIdle(run);
        assert.deepEqual(namesOf(run), ["dc-1", "dc-2", "dc-3", "dc-4"]);
      },
      { historyEventsMax: 40 },
    ));
});

describe("the actions of Temporal's UI (RECONFIGURE 1c)", () => {
  test("Reset removes no member that was added later", (t) =>
    three("reset", async (run) => {
      const { handle, update, settled } = run;
      const replicas = [1, 2, 3, 4].map(newMember);
      await settled((await update("setReplicas", { replicas })).generation);
      await settled((await update("addReplica", { ...newMember(5), voter: false })).generation);
      await reset(handle.workflowId, (await handle.fetchHistory()).events.find(isTaskEnd));
      await startServer(t, run);
      await untilIdle(run);
      assert.deepEqual(namesOf(run), ["dc-1", "dc-2", "dc-3", "dc-4", "dc-5"]);
    }));

  test("Reset repeats no cancelled replacement", (t) =>
    three("reset-cancelled", async (run) => {
      const { cluster, handle, update, settled } = run;
      cluster.down.add(newMember(4).peerUrl);
      const { generation } = await update("replaceReplica", { id: 3, by: newMember(4) });
      await untilFailing(run);
      const { events } = await handle.fetchHistory();
      await settled((await update("cancelReconfiguration", { generation })).generation);
      cluster.down.clear();
      await reset(handle.workflowId, events.findLast(isTaskEnd));
      await startServer(t, run);
      await untilIdle(run);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
      assert.doesNotMatch(await historyOf(run), /dropped/);
    }));

  test("Reset drops the waiting requests, and the next run names them", (t) =>
    three("reset-waiting", async (run) => {
      const { handle } = run;
      const generation = await withWaitingRemoval(run);
      await reset(handle.workflowId, (await handle.fetchHistory()).events.find(isTaskEnd));
      await startServer(t, run);
      await assertDropped(run, generation, "add dc-4, remove 3 (dc-3)");
    }));

  test("Reset of an earlier run names the requests of the current one", (t) =>
    three("reset-earlier", async (run) => {
      const { cluster, handle } = run;
      const { runId } = await handle.describe();
      const event = (await handle.fetchHistory()).events.find(isTaskEnd);
      await handle.terminate();
      const server = await startServer(t, run);
      const generation = await withWaitingRemoval(run);
      await reset(handle.workflowId, event, runId);
      // As if the coordinator had moved away and back, this ends the wait for the next check.
      for (const coordinator of [2, 1])
        await server.ensureWorkflows({ self: 1, members: { ...cluster.members, coordinator } });
      await assertDropped(run, generation, "add dc-4, remove 3 (dc-3)");
    }));

  for (const action of ["terminate", "cancel"])
    test(`after ${action}, the next run continues an addition and names a waiting removal`, (t) =>
      three(action, async (run) => {
        const { cluster, handle } = run;
        const generation = await withWaitingRemoval(run);
        await handle[action]();
        await until("it ends", async () => (await handle.describe()).status.name !== "RUNNING");
        cluster.down.clear();
        await startServer(t, run);
        await assertDropped(run, generation, "remove 3 (dc-3)");
        assert.deepEqual(cluster.voters(), [1, 2, 3, 4]);
      }));

  test("Terminate forgets no request that was accepted without a quorum", (t) =>
    three(
      "terminated-reading",
      async (run) => {
        const { cluster, handle, update } = run;
        cluster.down.add(newMember(4).peerUrl);
        await update("replaceReplica", { id: 3, by: newMember(4) });
        for (const id of [2, 3]) cluster.down.add(newMember(id).peerUrl);
        // The periodic read of the cluster now holds up the main loop.
        await untilNoted(run, /no quorum/);
        await update("cancelReconfiguration", {});
        const { generation } = await update("updateReplica", { id: 2, peerUrl: MOVED });
        await handle.terminate();
        cluster.down.clear();
        await startServer(t, run);
        await untilIdle(run);
        assert.deepEqual(cluster.voters(), [1, 2, 3]);
        await assertDropped(run, generation, "update 2 (dc-2)");
      },
      { refreshMs: 200 },
    ));

  test("Start Workflow Like This One fails, under another id or with an old input", () =>
    three("copied", async (run) => {
      const { name, cluster, handle } = run;
      await handle.terminate();
      const waiting = {
        wanted: [{ ...newMember(4), ticket: "n1", id: null, voter: true }],
        after: [{ id: 3, tickets: ["n1"] }],
      };
      for (const [type, workflowId, input] of [
        ["coordinator", "copy", {}],
        ["coordinator", handle.workflowId, { waiting }],
        ["coordinator", handle.workflowId, { state: initialState() }],
        ["replica", "copy", { id: 1 }],
      ])
        await assert.rejects(
          temporal.client.workflow.execute(type, {
            workflowId,
            taskQueue: messages.taskQueueName(name, 1),
            args: [{ cluster: name, ...input }],
          }),
          ({ cause }) => cause.type === "copied",
        );
      assert.deepEqual(cluster.members, createFakeCluster([1, 2, 3]).members);
    }));
});

describe("a workflow is not blocked", () => {
  const UNDECODABLE = [
    { metadata: { encoding: Buffer.from("json/protobuf") }, data: Buffer.from('{"id":3}') },
    { metadata: { encoding: Buffer.from("binary/encrypted") }, data: Buffer.from([1, 2]) },
    { metadata: { encoding: Buffer.from("json/plain") }, data: Buffer.from("{id") },
    { data: Buffer.from("{}") },
  ];
  async function signalAll(workflowId: string, names: readonly string[]): Promise<void> {
    for (const signalName of [...names, "misspelt", "__temporal_reserved"])
      for (const payload of UNDECODABLE)
        await temporal.client.workflowService.signalWorkflowExecution({
          namespace,
          workflowExecution: { workflowId },
          signalName,
          input: { payloads: [payload] },
        });
  }

  test("by a signal that cannot be decoded, and it loses no accepted removal", (t) =>
    three("undecodable", async (run) => {
      const { name, cluster, handle, settled } = run;
      await startServer(t, run);
      const generation = await withWaitingRemoval(run);
      await signalAll(handle.workflowId, ["removeReplica", "replicaStatusChanged"]);
      await untilNoted(run, /refused removeReplica: .* json\/plain/);
      cluster.down.clear();
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1, 2, 4]);

      const replica = temporal.client.workflow.getHandle(messages.replicaWorkflowId(name, 1));
      await signalAll(replica.workflowId, ["beginLearning", "abortLearning", "configChanged"]);
      assert.equal((await replica.query(messages.progress)).stage, "idle");
    }));

  test("by a cancellation while its signal handlers wait", () => {
    const cluster = createFakeCluster([1, 2, 3]);
    for (const id of [2, 3]) cluster.down.add(newMember(id).peerUrl);
    const cancel = async ({ handle, now }: Run) => {
      await handle.signal(messages.lookAgain);
      await handle.signal(messages.replicaStatusChanged, { id: 2, status: "active", epoch: 1 });
      await now();
      await handle.cancel();
      await until("it ends", async () => (await handle.describe()).status.name === "CANCELLED");
    };
    return withCoordinator([1, 2, 3], "cancelled-handlers", {}, cancel, cluster);
  });

  test("by a malformed update that its validator could not check", () =>
    three("malformed", async ({ handle }) => {
      const wanted = [{ ...newMember(4), ticket: "n1" }];
      // A newer term makes the validator leave the request to the handler.
      const update = handle.executeUpdate("goOnWith", { args: [{ wanted, after: [null] }, 1] });
      assert.equal((await refusal(update)).code, "badRequest");
    }));

  test("silently: failing tasks are an advisory with their error, and Terminate ends it", (t) =>
    three("failing", async (run) => {
      const { name, handle } = run;
      await handle.terminate();
      const ids = [messages.replicaWorkflowId(name, 1), handle.workflowId];
      const runs = [];
      // Without an input, the workflow's code throws.
      for (const [i, type] of ["replica", "coordinator"].entries()) {
        const options = { workflowId: ids[i], taskQueue: messages.taskQueueName(name, 1) };
        const failing = await temporal.client.workflow.start(type, options);
        const attempts = async () => (await failing.describe()).raw.pendingWorkflowTask?.attempt;
        await until("its task fails", async () => (await attempts()) > 1);
        runs.push(failing);
      }
      const advisories = (await startServer(t, run)).advisories();
      assert.equal(advisories.length, 2);
      for (const [i, { code, message }] of advisories.entries()) {
        assert.equal(code, "workflowFailing");
        assert.match(message, RegExp(`${ids[i]} fail: the error is "Cannot .*".*Terminate`));
        assert.equal((await runs[i].describe()).runId, runs[i].firstExecutionRunId);
        await runs[i].terminate();
      }
      assert.deepEqual((await startServer(t, run)).advisories(), []);
      await untilIdle(run);
      assert.equal((await runs[0].query(messages.progress)).stage, "idle");
    }));
});

describe("typing errors", () => {
  const replicas = [1, 2].map(newMember);
  const MISTAKES = [
    ["addReplica", { ...newMember(4), learner: true }, /write "voter": false/],
    ["addReplica", { ...newMember(4), Voter: false }, /write "voter"/],
    ["replaceReplica", { id: 3, by: { ...newMember(4), learner: true } }, /"learner"/],
    ["updateReplica", { id: 2, peerURL: MOVED }, /"peerURL": write "peerUrl"/],
    ["updateReplica", { id: 2, api_url: MOVED }, /write "apiUrl"/],
    ["updateReplica", { id: 2, voter: false }, /role of dc-2: send setReplicas/],
    ["updateReplica", { id: 2, peerUrl: "http://10.0.0.2:71111" }, /peerUrl must be/],
    ["updateReplica", { id: 2, apiUrl: "http://fd00::2:7110" }, /apiUrl must be/],
    ["setReplicas", { replicas, generation: 0 }, /write "expectedGeneration"/],
  ];

  test("are refused, as updates and as signals, and change nothing", () =>
    three("typing-errors", async (run) => {
      const { generation } = await run.now();
      for (const [name, argument, why] of MISTAKES) {
        const { code, message } = await refusal(run.update(name, argument));
        assert.equal(code, "badRequest");
        assert.match(message, why);
        await run.handle.signal(name, argument);
        await untilNoted(run, RegExp(`refused ${name}: .*${why.source}`));
      }
      assert.equal((await run.now()).generation, generation);
    }));

  test("do not include a field of the sender's own, or a role that is the member's", () =>
    three("own-fields", async (run) => {
      const { cluster, handle, update, settled } = run;
      await update("updateReplica", { id: 2, peerUrl: MOVED, voter: true });
      await update("addReplica", { ...newMember(4), voter: false, learner: true });
      await handle.signal("removeReplica", { id: 3, reason: "the region closes", ID: "OPS-7" });
      await untilNoted(run, /removeReplica ignores "reason", "ID"/);
      await settled((await run.now()).generation);
      assert.deepEqual(cluster.voters(), [1, 2]);
      assert.equal(cluster.members.members[1].peerUrl, MOVED);
    }));

  test("do not include an inventory's _id, or a cancellation that expects the right generation", () =>
    three("inventory", async ({ cluster, update }) => {
      cluster.down.add(newMember(4).peerUrl);
      const inventory = [1, 2, 3, 4].map((id) => ({ ...newMember(id), _id: `host-${id}` }));
      const { generation } = await update("setReplicas", { replicas: inventory });
      const cancel = (expectedGeneration) =>
        update("cancelReconfiguration", { expectedGeneration });
      assert.match((await refusal(cancel(generation - 1))).message, /write "generation"/);
      await cancel(generation);
    }));

  test("do not include an invalid URL that an earlier release has recorded", () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.members = withFields(cluster.members, 3, { apiUrl: "http://10.0.0.3:71100" });
    cluster.down.add(newMember(4).peerUrl);
    const keep = async ({ update, settled }: Run) => {
      await update("replaceReplica", { id: 3, by: newMember(4) });
      await settled((await update("cancelReconfiguration", {})).generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
    };
    return withCoordinator([1, 2, 3], "recorded-url", {}, keep, cluster);
  });
});
