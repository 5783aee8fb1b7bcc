/** One coordinator after the other. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { EpoxyError } from "../../../protocol/errors.ts";
import { setCoordinator } from "../../../protocol/members.ts";
import { createTemporal } from "../../../server/temporal/client.ts";
import { startWorker } from "../../../server/temporal/worker.ts";
import * as messages from "../../../workflows/messages.ts";
import { until } from "../../support/wait.ts";
import { createFakeCluster, fakeReplica, newMember } from "../support/cluster.ts";
import {
  leavesAsItIs,
  log,
  type Run,
  refusal,
  temporal,
  withCoordinator,
} from "../support/coordinator.ts";

describe("the next coordinator", { concurrency: 4 }, () => {
  test("a coordinator without state resumes from the replicas' member list", () => {
    const cluster = createFakeCluster([1, 2, 3]);
    const joining = { ...newMember(4), id: 4, voter: true, incarnation: null, leaving: false };
    const members = cluster.members.members.map((m) => (m.id === 3 ? { ...m, leaving: true } : m));
    cluster.members = {
      ...cluster.members,
      nextId: 5,
      members: [...members, joining],
    } as unknown as typeof cluster.members;
    const body = async ({ now }: Run) => {
      await until(
        "settled",
        async () => (await now()).phase === "settled" && cluster.members.removed.length === 1,
      );
      assert.deepEqual(cluster.voters(), [1, 2, 4]);
      assert.ok((await now()).generation > 1_000_000, "above what an earlier coordinator counted");
    };
    return withCoordinator([1, 2, 3], "restart", {}, body, cluster);
  });

  test("removing the coordinator's datacenter hands the coordinator over, and this one stops", () =>
    withCoordinator([1, 2, 3], "hand-over", {}, async ({ cluster, update, handle }) => {
      cluster.down.add(newMember(9).peerUrl);
      await update("addReplica", { ...newMember(9), voter: false });
      await update("removeReplica", { id: 1 });
      await handle.result();
      assert.equal(cluster.members.coordinator, 2);
      assert.equal(cluster.members.members.find((m) => m.id === 1)?.leaving, true);
    }));

  test("a replica that is being replaced votes until its successor does, though another datacenter coordinates meanwhile", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.down.add(newMember(9).peerUrl);
    const former = async ({ update, handle }: Run) => {
      await update("replaceReplica", { id: 3, by: newMember(9) });
      await update("removeReplica", { id: 1 });
      await handle.result();
    };
    await withCoordinator([1, 2, 3], "hand-over-replacing", {}, former, cluster);
    assert.equal(cluster.members.coordinator, 2);
    assert.equal(
      cluster.members.members.find(({ id }) => id === 3)?.leaving,
      false,
      "it stays if the next one receives nothing",
    );
    // Each datacenter has a Temporal of its own, so the next coordinator knows only what was handed
    // over. It reads the cluster meanwhile.
    cluster.consensusMs = 300;
    const next = async ({ handle }: Run) => {
      for (const { name, argument } of cluster.forwarded)
        await handle.executeUpdate(name, { args: [argument as never] });
      await until("1 is gone", () => cluster.members.removed.length === 1);
      cluster.down.clear();
      await until("3 is gone", () => cluster.members.removed.length === 2);
    };
    await withCoordinator([1, 2, 3], "go-on-replacing", {}, next, cluster);
    assert.deepEqual(
      cluster.chain.map(({ voters }) => voters),
      [
        [1, 2, 3],
        [2, 3],
        [2, 3, 4],
        [2, 4],
      ],
    );
  });

  test("a replica that is being replaced stays when the coordinator is lost with its pending changes", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    const lost = async ({ update, now }: Run) => {
      cluster.loseReports = 1_000;
      await update("replaceReplica", { id: 3, by: newMember(4) });
      await until("4 copies", () => cluster.learning.length > 0);
      assert.match((await now()).detail, /dc-3: waits until dc-4 has taken its place/);
    };
    await withCoordinator([1, 2, 3], "lost-replacing", {}, lost, cluster);
    cluster.loseReports = 0;
    cluster.members = setCoordinator(cluster.members, 2 as never);
    const next = async ({ now, update, settled }: Run) => {
      await until(
        "settled",
        async () => (await now()).phase === "settled" && cluster.voters().includes(4),
      );
      assert.deepEqual(cluster.voters(), [1, 2, 3, 4]);
      await settled((await update("removeReplica", { id: 3 })).generation);
    };
    await withCoordinator([1, 2, 3], "lost-replacing-next", {}, next, cluster);
    assert.deepEqual(cluster.voters(), [1, 2, 4]);
  });

  test("a replica that is being admitted keeps its id when the previous coordinator hands over its pending changes", () =>
    withCoordinator([1, 2, 3], "go-on-admitting", {}, async ({ cluster, update, settled, now }) => {
      await until("it is idle", async () => (await now()).phase === "settled");
      cluster.consensusMs = 3_000;
      await update("addReplica", newMember(4));
      await until("it is being admitted", async () =>
        (await now()).replicas.some(({ stage }) => stage === "admission"),
      );
      const waiting = { ...newMember(5), ticket: "n1", id: null, voter: true };
      const { generation } = await update("goOnWith", { wanted: [waiting], after: [] });
      cluster.consensusMs = 0;
      await settled(generation);
      assert.deepEqual(cluster.members.removed, []);
      assert.deepEqual(cluster.voters(), [1, 2, 3, 4, 5]);
    }));

  for (const { shape, by, next } of [
    { shape: "hand-over-to-newcomer", by: "another one that comes", next: 4 },
    { shape: "hand-over-once-back", by: "one that is back", next: 2 },
  ])
    test(`an unreachable datacenter is not handed the coordinator, but ${by}`, () =>
      withCoordinator([1, 2, 3], shape, {}, async ({ cluster, update, now, handle }) => {
        const peerUrlOf = (id: number) => newMember(id).peerUrl;
        cluster.down.add(peerUrlOf(2)).add(peerUrlOf(4));
        await update("replaceReplica", { id: 3, by: newMember(4) });
        await update("removeReplica", { id: 1 });
        await until("it waits", async () =>
          (await now()).replicas.some(({ stage }) => stage.includes("does not answer")),
        );
        assert.equal(cluster.members.coordinator, 1);
        cluster.down.delete(peerUrlOf(next));
        await until("it is handed over", () => cluster.members.coordinator === next);
        await handle.result();
      }));

  test("the coordinator's datacenter hands over before it becomes a learner", () =>
    withCoordinator([1, 2, 3], "hand-over-learner", {}, async ({ cluster, update, handle }) => {
      await update("setReplicas", {
        replicas: [{ ...newMember(1), voter: false }, newMember(2), newMember(3)],
      });
      await handle.result();
      assert.equal(cluster.members.coordinator, 2);
      assert.deepEqual(cluster.voters(), [1, 2, 3], "the next one sees to the rest");
      assert.deepEqual(
        cluster.members.members.map(({ voter, leaving }) => [voter, leaving]),
        [
          [false, false],
          [true, false],
          [true, false],
        ],
      );
    }));

  test("other pending changes are handed over when the coordinator's own datacenter leaves", () =>
    withCoordinator(
      [1, 2, 3, 4, 5],
      "hand-over-whole-set",
      {},
      async ({ cluster, update, handle }) => {
        const moved = "http://10.0.1.5:7111";
        await update("setReplicas", {
          replicas: [newMember(3), newMember(4), { ...newMember(5), peerUrl: moved }],
        });
        await handle.result();
        const { coordinator, members } = cluster.members;
        assert.equal(coordinator, 3);
        assert.deepEqual(
          members.filter(({ leaving }) => leaving).map(({ id }) => id),
          [1, 2],
        );
        assert.equal(members.find(({ id }) => id === 5)?.peerUrl, moved);
      },
    ));

  test("a coordinator that hands over refuses requests, to be retried at the next one", () =>
    withCoordinator(
      [1, 2, 3],
      "hand-over-refuses",
      {},
      async ({ cluster, update, now, handle }) => {
        cluster.consensusMs = 3_000;
        await update("removeReplica", { id: 1 });
        await until("it hands over", async () =>
          (await now()).replicas.some(({ stage }) => stage === "handing over"),
        );
        const refused = await Promise.all([
          refusal(update("removeReplica", { id: 3 })),
          refusal(update("addReplica", newMember(4))),
        ]);
        assert.deepEqual(
          refused.map(({ code }) => code),
          ["coordinatorUnreachable", "coordinatorUnreachable"],
        );
        await handle.result();
        assert.equal(cluster.members.coordinator, 2);
      },
    ));

  test("an idle coordinator learns from its server that another datacenter took over, before it may be it again", () =>
    withCoordinator([1, 2, 3], "told", {}, async ({ cluster, name, now, handle }) => {
      await until("it is idle", async () => (await now()).phase === "settled");
      cluster.members = { ...cluster.members, coordinator: 2 as never };
      const settings = {
        cluster: name,
        address: temporal.address,
        namespace: temporal.namespace ?? "default",
      };
      const server = createTemporal({
        settings,
        self: () => 1 as never,
        clusterId: () => "c1",
        ownTerm: async () => null,
        log,
      });
      try {
        await server.ensureWorkflows({ self: 1 as never, members: cluster.members });
        await handle.result();
      } finally {
        await server.close();
      }
    }));

  test("a request of another cluster of the same name changes nothing here", () =>
    withCoordinator([1, 2, 3], "of-another", {}, async ({ cluster, name, now }) => {
      await until("it is idle", async () => (await now()).phase === "settled");
      const { generation } = await now();
      const settings = {
        cluster: name,
        address: temporal.address,
        namespace: temporal.namespace ?? "default",
      };
      const server = createTemporal({
        settings,
        self: () => 1 as never,
        clusterId: () => "c2",
        ownTerm: async () => 0,
        log,
      });
      try {
        await assert.rejects(
          server.workflows.coordinatorUpdate("removeReplica", { id: 3 }),
          /another cluster is named/,
        );
        assert.equal((await now()).generation, generation);
        assert.deepEqual(cluster.voters(), [1, 2, 3]);
      } finally {
        await server.close();
      }
    }));

  test("a coordinator that returns after an outage does not undo what another one did meanwhile", () =>
    withCoordinator([1, 2, 3], "back-again", {}, (run) =>
      leavesAsItIs(run, [1, 2, 4], () => {
        const { cluster } = run;
        // Datacenter 2 had the coordinator, replaced 3 by 4, and gave it back. This one's Temporal
        // knows nothing of that.
        const [one, two] = cluster.members.members;
        const four = {
          ...newMember(4),
          id: 4,
          voter: true,
          incarnation: "store-4",
          leaving: false,
        };
        const members = {
          coordinator: 1,
          nextId: 5,
          members: [one, two, four],
          removed: [3],
        } as unknown as typeof cluster.members;
        cluster.members = setCoordinator(setCoordinator(members, 2 as never), 1 as never);
        cluster.chain.push({ epoch: 2, voters: [1, 2, 4] });
      }),
    ));

  test("a returning coordinator does not add the replicas that were pending before another one took over", () =>
    withCoordinator(
      [1, 2, 3],
      "back-again-waiting",
      {},
      async ({ cluster, name, update, now, handle }) => {
        cluster.down.add(newMember(9).peerUrl);
        await update("addReplica", newMember(9));
        await until("it stands in the memo", async () => {
          const { memo } = await handle.describe();
          return JSON.stringify(memo?.[messages.waitingMemo] ?? null).includes(
            newMember(9).peerUrl,
          );
        });
        cluster.members = setCoordinator(cluster.members, 2 as never);
        await handle.signal(messages.lookAgain);
        await handle.result();
        // Each datacenter has a Temporal of its own: the other one's run was never here.
        cluster.members = setCoordinator(cluster.members, 1 as never);
        const settings = {
          cluster: name,
          address: temporal.address,
          namespace: temporal.namespace ?? "default",
        };
        const server = createTemporal({
          settings,
          self: () => 1 as never,
          clusterId: () => "c1",
          ownTerm: async () => 0,
          log,
        });
        try {
          await server.ensureWorkflows({ self: 1 as never, members: cluster.members });
          await until(
            "it has read the cluster",
            async () => (await handle.query(messages.clusterConfig)) !== null,
          );
          assert.deepEqual((await now()).replicas, []);
        } finally {
          await server.close();
        }
      },
    ));

  test("a request to a returning coordinator that does not know of the other one yet is not dropped with the rest", () =>
    withCoordinator([1, 2, 3], "back-again-asked", {}, async ({ cluster, name, now }) => {
      await until("it is idle", async () => (await now()).phase === "settled");
      cluster.members = setCoordinator(setCoordinator(cluster.members, 2 as never), 1 as never);
      // The request arrives before it has read the cluster.
      cluster.consensusMs = 300;
      const settings = {
        cluster: name,
        address: temporal.address,
        namespace: temporal.namespace ?? "default",
      };
      const server = createTemporal({
        settings,
        self: () => 1 as never,
        clusterId: () => "c1",
        ownTerm: async () => cluster.members.term ?? 0,
        log,
      });
      try {
        await server.workflows.coordinatorUpdate("addReplica", newMember(4));
        await until("4 votes", () => cluster.voters().length === 4);
      } finally {
        await server.close();
      }
    }));

  test("no change is taken by a datacenter that lost the coordinator without knowing it", () =>
    withCoordinator([1, 2, 3], "deposed", {}, async ({ cluster, name, now }) => {
      const settings = {
        cluster: name,
        address: temporal.address,
        namespace: temporal.namespace ?? "default",
      };
      const ownTerm = async () => (cluster.members.coordinator === 1 ? 0 : null);
      const server = createTemporal({
        settings,
        self: () => 1 as never,
        clusterId: () => "c1",
        ownTerm,
        log,
      });
      try {
        await server.ensureWorkflows({ self: 1 as never, members: cluster.members });
        await until("it is idle", async () => (await now()).phase === "settled");
        cluster.members = setCoordinator(cluster.members, 2 as never);
        const pending = server.workflows.coordinatorUpdate("addReplica", newMember(4));
        await assert.rejects(
          pending,
          (error: unknown) =>
            error instanceof EpoxyError && error.code === "coordinatorUnreachable",
        );
      } finally {
        await server.close();
      }
    }));

  test("a cluster restored under its old name inherits no pending changes", () =>
    withCoordinator(
      [1, 2],
      "restored",
      {},
      async ({ cluster, name, update, settled, now, handle }) => {
        cluster.down.add(newMember(9).peerUrl);
        const lost = await update("setReplicas", { replicas: [1, 2, 3, 9].map(newMember) });
        await until("3 votes", () => cluster.voters().length === 3);
        // Of datacenter 3 there is a backup, which begins as replica 1.
        const restored = createFakeCluster([1]);
        const [first] = restored.members.members;
        cluster.clusterId = "c2";
        cluster.members = {
          ...restored.members,
          members: [{ ...first, ...newMember(3) }],
        } as typeof cluster.members;
        cluster.chain.splice(0, cluster.chain.length, ...restored.chain);
        const settings = {
          cluster: name,
          address: temporal.address,
          namespace: temporal.namespace ?? "default",
        };
        const server = createTemporal({
          settings,
          self: () => 1 as never,
          clusterId: () => "c1",
          ownTerm: async () => 0,
          log,
        });
        try {
          await server.ensureWorkflows({ self: 1 as never, members: { coordinator: 1 as never } });
          await until(
            "it is known",
            async () => (await handle.query(messages.clusterConfig))?.clusterId === "c2",
          );
          await until("nothing is to be done", async () => (await now()).phase === "settled");
          cluster.down.clear();
          const { generation } = await update("addReplica", newMember(2));
          assert.ok(generation > lost.generation);
          await settled(generation);
        } finally {
          await server.close();
        }
        assert.deepEqual(cluster.voters(), [1, 2]);
        assert.deepEqual(
          cluster.members.members.map((m) => m.name),
          ["dc-3", "dc-2"],
        );
      },
    ));

  test("retries for the lost cluster change nothing in the restored one", () =>
    withCoordinator(
      [1, 2, 3],
      "restored-while-trying",
      {},
      async ({ cluster, update, now, handle }) => {
        const clusterId = async () => (await handle.query(messages.clusterConfig))?.clusterId;
        await until("it has read the cluster", async () => (await clusterId()) === "c1");
        for (const id of [2, 3]) cluster.down.add(newMember(id).peerUrl);
        await update("removeReplica", { id: 2 });
        await until("an attempt has failed", async () =>
          (await now()).replicas.some(({ error }) => error?.includes("quorum") === true),
        );
        const restored = createFakeCluster([1, 2]);
        cluster.clusterId = "c2";
        cluster.members = restored.members;
        cluster.chain.splice(0, cluster.chain.length, ...restored.chain);
        cluster.down.clear();
        await until("it is known", async () => (await clusterId()) === "c2");
        await until("nothing is to be done", async () => (await now()).phase === "settled");
        assert.deepEqual(cluster.members, restored.members);
        assert.deepEqual(cluster.chain, restored.chain);
      },
    ));

  test("a takeover in the same Temporal inherits the pending changes, although the old coordinator has no worker", async () => {
    const cluster = createFakeCluster([1, 2, 3]);
    cluster.down.add(newMember(9).peerUrl);
    let name = "";
    const lost = withCoordinator(
      [1, 2, 3],
      "taken-over-waiting",
      { historyEventsMax: 10 },
      async (run) => {
        name = run.name;
        await run.update("addReplica", newMember(9));
        const { runId } = await run.handle.describe();
        // Each adds to its history.
        for (let i = 0; i < 10; i++) await run.handle.signal(messages.lookAgain);
        await until("it stands in the memo of a run that went on as new", async () => {
          const { memo, runId: now } = await run.handle.describe();
          return (
            now !== runId &&
            JSON.stringify(memo?.[messages.waitingMemo] ?? null).includes(newMember(9).peerUrl)
          );
        });
        // Its worker ends with this; the run would stay.
        throw new Error("datacenter 1 is lost");
      },
      cluster,
      { ends: false },
    );
    await assert.rejects(lost, /datacenter 1 is lost/);
    cluster.members = { ...cluster.members, coordinator: 2 as never };
    const replica = fakeReplica(cluster, 2);
    const settings = {
      cluster: name,
      address: temporal.address,
      namespace: temporal.namespace ?? "default",
    };
    const server = createTemporal({
      settings,
      self: () => 2 as never,
      clusterId: () => "c1",
      ownTerm: async () => 0,
      log,
    });
    const ends = new AbortController();
    const worker = startWorker({
      settings,
      replica,
      log,
      signal: ends.signal,
      shutdownGraceMs: 100,
    });
    try {
      cluster.onLearn = (id, learnId) =>
        void server.workflows.replicaStatusChanged({
          id,
          status: "learning",
          epoch: 1,
          learnId,
        } as never);
      await server.ensureWorkflows({ self: 2 as never, members: { coordinator: 2 as never } });
      cluster.down.clear();
      await until("9 votes", () => cluster.voters().length === 4);
    } finally {
      await temporal.client.workflow
        .getHandle(messages.coordinatorWorkflowId(name))
        .terminate("the test is over");
      ends.abort();
      await worker;
      await server.close();
    }
  });

  test("of two concurrent coordinators the older stops, the newer completes its changes, and no id is assigned twice", () =>
    withCoordinator([1, 2, 3], "taken-over", {}, async ({ cluster, update, handle }) => {
      cluster.changeMs = 400;
      await update("addReplica", newMember(4));
      await until("4 is admitted", () => cluster.members.nextId > 4);
      // The first one is not notified, and gets one more request.
      cluster.members = { ...cluster.members, coordinator: 2 as never };
      await withCoordinator(
        [1, 2, 3],
        "taken-over-by",
        {},
        async (second) => {
          // Whether it still takes that or has stopped: nothing may come of it.
          const late = update("addReplica", newMember(6)).catch(() => null);
          const { generation } = await second.update("addReplica", newMember(5));
          await late;
          await second.settled(generation);
          await handle.result();
        },
        cluster,
      );
      assert.deepEqual(cluster.voters(), [1, 2, 3, 4, 5]);
      assert.deepEqual(
        cluster.members.members.map(({ id, name }) => [id, name]),
        [1, 2, 3, 4, 5].map((id) => [id, newMember(id).name]),
      );
      assert.deepEqual(
        cluster.chain.map(({ epoch }) => epoch),
        cluster.chain.map((_, i) => i + 1),
      );
    }));
});
