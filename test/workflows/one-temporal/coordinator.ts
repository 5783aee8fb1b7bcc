import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as messages from "../../../workflows/messages.ts";
import { until } from "../../support/wait.ts";
import { changeSignal } from "../support/changes.ts";
import { createFakeCluster, newMember } from "../support/cluster.ts";
import {
  leavesAsItIs,
  type Run,
  refusal,
  temporal,
  withCoordinator,
} from "../support/coordinator.ts";

describe("coordinator", { concurrency: 4 }, () => {
  test("adds a replica: health check, admission, learning, then a vote", () =>
    withCoordinator([1, 2, 3], "add", {}, async ({ cluster, update, settled, now, handle }) => {
      const { generation } = await update("addReplica", newMember(4));
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3, 4]);
      assert.equal(cluster.chain.length, 2);
      assert.equal(cluster.members.nextId, 5);
      assert.deepEqual(cluster.learning[0]?.sources, [1, 2, 3]);
      assert.equal((await now()).phase, "settled");
      const config = await handle.query(messages.clusterConfig);
      assert.deepEqual(
        config?.replicas.map((r) => r.status),
        ["active", "active", "active", "active"],
      );
    }));

  test("a learner is added without closing an epoch", () =>
    withCoordinator([1, 2, 3], "add-learner", {}, async ({ cluster, update, settled }) => {
      const { generation } = await update("addReplica", { ...newMember(4), voter: false });
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
      assert.equal(cluster.members.members.length, 4);
      assert.equal(cluster.chain.length, 1);
    }));

  test("many added at once vote in one epoch, and an unreachable one delays no other", () =>
    withCoordinator(
      [1],
      "add-many",
      { batchMs: 10_000 },
      async ({ cluster, update, settled, now, handle }) => {
        cluster.down.add(newMember(9).peerUrl);
        const replicas = [1, 2, 3, 4, 5, 9].map(newMember);
        const { generation } = await update("setReplicas", { replicas });
        await until("five vote", () => cluster.voters().length === 5);
        assert.equal(cluster.chain.length, 2, "one epoch for four new replicas");
        await until("its error in words", async () =>
          (await now()).replicas.some(
            (r) => r.name === "dc-9" && r.error?.includes("unreachable") === true,
          ),
        );
        assert.equal((await now()).phase, "checking");
        const { settledGeneration } = await now();
        assert.ok(settledGeneration < generation);
        cluster.down.clear();
        await settled(generation);
        assert.equal(cluster.voters().length, 6);
        const texts = (await handle.query(messages.history)).map((h) => h.text);
        assert.ok(texts.some((text) => text.startsWith("epoch 3")));
      },
    ));

  test("removes a replica, and never the last voter", () =>
    withCoordinator([1, 2], "remove", {}, async ({ cluster, update, settled }) => {
      const { generation, id } = await update("removeReplica", { id: 2 });
      assert.equal(id, 2);
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1]);
      assert.deepEqual(cluster.members.removed, [2]);
      assert.deepEqual(await refusal(update("removeReplica", { id: 1 })), {
        code: "badRequest",
        message: "at least one voter must be left",
      });
      assert.equal((await refusal(update("removeReplica", { id: 2 }))).code, "notFound");
    }));

  test("removes several replicas in one epoch", () =>
    withCoordinator(
      [1, 2, 3, 4, 5, 6, 7],
      "remove-many",
      { batchMs: 10_000 },
      async ({ cluster, update, settled }) => {
        cluster.consensusMs = 50;
        const { generation } = await update("setReplicas", { replicas: [1, 2, 3].map(newMember) });
        await settled(generation);
        assert.deepEqual(
          cluster.chain.map(({ voters }) => voters),
          [
            [1, 2, 3, 4, 5, 6, 7],
            [1, 2, 3],
          ],
        );
        assert.deepEqual(cluster.members.removed, [4, 5, 6, 7]);
      },
    ));

  test("removes replicas in any order, and writes only member lists that replicas can read", () =>
    withCoordinator([1, 2, 3], "remove-two", {}, async ({ cluster, update, settled }) => {
      await settled((await update("removeReplica", { id: 3 })).generation);
      await settled((await update("removeReplica", { id: 2 })).generation);
      assert.deepEqual(cluster.members.removed, [2, 3]);
    }));

  test("a replacement at the same address votes before the old replica is removed", () =>
    withCoordinator([1, 2, 3], "replace", {}, async ({ cluster, update, settled }) => {
      const { generation } = await update("replaceReplica", { id: 3, by: newMember(3) });
      await settled(generation);
      assert.deepEqual(
        cluster.chain.map((link) => link.voters),
        [
          [1, 2, 3],
          [1, 2, 3, 4],
          [1, 2, 4],
        ],
      );
      assert.deepEqual(cluster.members.removed, [3]);
    }));

  test("a dead voter is replaced", () =>
    withCoordinator([1, 2, 3], "dead-voter", {}, async ({ cluster, update, settled }) => {
      cluster.down.add(newMember(3).peerUrl);
      const { generation } = await update("replaceReplica", { id: 3, by: newMember(5) });
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1, 2, 4]);
    }));

  test("a cancel drops the new members that do not vote yet and keeps those that do", () =>
    withCoordinator([1, 2, 3], "cancel", {}, async ({ cluster, update, settled, now }) => {
      cluster.down.add(newMember(7).peerUrl);
      cluster.loseReports = 1_000;
      await update("addReplica", newMember(7));
      const { generation } = await update("addReplica", newMember(6));
      await until("6 learns", () => cluster.learning.length > 0);
      assert.equal((await now()).phase, "learning");
      assert.equal(
        (await refusal(update("cancelReconfiguration", { generation: generation - 1 }))).code,
        "generationMismatch",
      );
      const cancelled = await update("cancelReconfiguration", {});
      await settled(cancelled.generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
      assert.deepEqual(
        cluster.members.members.map((m) => m.id),
        [1, 2, 3],
      );
    }));

  test("a cancelled removal of a learner keeps it, or says that it came too late", () =>
    withCoordinator(
      [1, 2, 3],
      "cancel-removal",
      {},
      async ({ cluster, update, settled, handle }) => {
        await settled((await update("addReplica", { ...newMember(4), voter: false })).generation);
        const isLeaving = () => cluster.members.members.find(({ id }) => id === 4)?.leaving;
        /**
         * Starts the removal, and holds the step whose write matches until the cancellation is
         * accepted.
         */
        const cancelDuring = async (matches: (next: typeof cluster.members) => boolean) => {
          let isHeld = false;
          let isCancelled = false;
          cluster.beforeChange = async (next) => {
            if (!matches(next)) return;
            isHeld = true;
            await until("the cancellation is accepted", () => isCancelled);
          };
          await update("removeReplica", { id: 4 });
          await until("the step is in progress", () => isHeld);
          const { generation } = await update("cancelReconfiguration", {});
          isCancelled = true;
          await settled(generation);
        };
        await cancelDuring(({ members }) => members.some(({ leaving }) => leaving));
        assert.equal(isLeaving(), false);
        await cancelDuring(({ removed }) => removed.length > 0);
        assert.deepEqual(cluster.members.removed, [4]);
        const { text = "" } =
          (await handle.query(messages.history)).find((entry) =>
            entry.text.startsWith("no longer wanted"),
          ) ?? {};
        assert.match(text, /dc-4 \(replica 4\)/);
      },
    ));

  test("if the next coordinator's Temporal is unreachable, another one gets it", () =>
    withCoordinator([1, 2, 3], "hand-over-to-second", {}, async ({ cluster, update, handle }) => {
      cluster.withoutTemporal.add(2);
      await update("removeReplica", { id: 1 });
      await handle.result();
      assert.equal(cluster.members.coordinator, 3);
    }));

  test("if no other datacenter has a Temporal it waits, says why, and checks again", () =>
    withCoordinator(
      [1, 2, 3],
      "hand-over-once-heard",
      {},
      async ({ cluster, update, now, handle }) => {
        cluster.withoutTemporal.add(2);
        cluster.down.add(newMember(3).peerUrl);
        await update("removeReplica", { id: 1 });
        await saysWhyItKeepsCoordinating(now);
        assert.equal(cluster.members.coordinator, 1);
        cluster.down.clear();
        await handle.result();
        assert.equal(cluster.members.coordinator, 3);
      },
    ));

  test("a datacenter whose Temporal is unreachable is not handed the coordinator: it could take no request", () =>
    withCoordinator(
      [1, 2],
      "hand-over-without-temporal",
      {},
      async ({ cluster, update, now, handle }) => {
        cluster.withoutTemporal.add(2);
        await update("removeReplica", { id: 1 });
        await saysWhyItKeepsCoordinating(now);
        assert.equal(cluster.members.coordinator, 1);
        cluster.withoutTemporal.clear();
        await handle.result();
        assert.equal(cluster.members.coordinator, 2);
      },
    ));

  test("a change that hangs for want of a quorum can be cancelled", () =>
    withCoordinator([1, 2, 3], "no-quorum", {}, async ({ cluster, update, settled, now }) => {
      cluster.changeMs = 8_000;
      const { generation } = await update("addReplica", newMember(4));
      await until("the epoch is being changed", async () => (await now()).phase === "freezing");
      cluster.down.add(newMember(2).peerUrl).add(newMember(3).peerUrl);
      cluster.changeMs = 400;
      await until("its error in words", async () =>
        (await now()).replicas.some((r) => r.error?.includes("quorum") === true),
      );
      const cancelled = await update("cancelReconfiguration", { generation });
      cluster.down.clear();
      await settled(cancelled.generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3]);
    }));

  test("a change that is requested while the cluster cannot be read is not called settled", () =>
    withCoordinator(
      [1, 2, 3],
      "no-quorum-at-rest",
      { refreshMs: 300 },
      async ({ cluster, update, settled, now, handle }) => {
        await until("settled", async () => (await now()).phase === "settled");
        for (const id of [2, 3]) cluster.down.add(newMember(id).peerUrl);
        await until("a read has failed", async () =>
          (await handle.query(messages.history)).some(({ text }) => text.includes("quorum")),
        );
        const { generation } = await update("addReplica", newMember(4));
        const { phase, detail } = await now();
        assert.deepEqual([phase, detail], ["checking", "reading the cluster"]);
        cluster.down.clear();
        await settled(generation);
        assert.deepEqual(cluster.voters(), [1, 2, 3, 4]);
      },
    ));

  test("a change with unreachable voters is retried without the delay of a failed change, and later changes are accepted", () =>
    withCoordinator(
      [1, 2, 3],
      "voters-away",
      { failedHoldMs: 60_000 },
      async ({ cluster, update, settled, now }) => {
        cluster.voterChangesAway = 4;
        await update("addReplica", newMember(4));
        await until("its error in words", async () =>
          (await now()).replicas.some((r) => r.error?.includes("too few are there") === true),
        );
        const { since } = await now();
        await until("it was tried again", () => cluster.voterChangesAway === 0);
        assert.equal((await now()).since, since, "one change is in progress all the while");
        const { generation } = await update("addReplica", newMember(5));
        await settled(generation);
        assert.deepEqual(cluster.voters(), [1, 2, 3, 4, 5]);
      },
    ));

  test("a lost report is requested again", () =>
    withCoordinator([1], "lost-report", {}, async ({ cluster, update, settled }) => {
      cluster.loseReports = 2;
      const { generation } = await update("addReplica", newMember(2));
      await settled(generation);
      assert.deepEqual(
        cluster.learning.map((l) => l.learnId),
        Array(3).fill(cluster.learning[0]?.learnId),
      );
    }));

  test("a learner whose Redis is emptied during its snapshot transfer goes on with the new one", () =>
    withCoordinator([1], "emptied", {}, async ({ cluster, update, settled }) => {
      cluster.loseReports = 1;
      const { generation } = await update("addReplica", newMember(2));
      await until("it receives its snapshot", () => cluster.learning.length > 0);
      cluster.stores.set(newMember(2).peerUrl, {
        clusterId: "",
        replica: 0,
        incarnation: "another",
      });
      await settled(generation);
      assert.equal(cluster.members.members.find(({ id }) => id === 2)?.incarnation, "another");
      assert.notEqual(cluster.learning.at(-1)?.learnId, cluster.learning[0]?.learnId);
      assert.deepEqual(cluster.voters(), [1, 2]);
    }));

  test("a learner whose Redis was emptied since it learned resyncs before it votes", () =>
    withCoordinator([1], "emptied-learner", {}, async ({ cluster, update, settled }) => {
      await settled((await update("addReplica", { ...newMember(2), voter: false })).generation);
      cluster.stores.set(newMember(2).peerUrl, {
        clusterId: "",
        replica: 0,
        incarnation: "another",
      });
      await settled(
        (
          await update("setReplicas", {
            replicas: [newMember(1), { ...newMember(2), voter: true }],
          })
        ).generation,
      );
      assert.deepEqual([cluster.voters(), cluster.learning.at(-1)?.learnId], [[1, 2], "2.another"]);
    }));

  test("a store that is not empty is refused, until it is, and reported once", () =>
    withCoordinator([1], "used-store", {}, async ({ cluster, update, settled, now, handle }) => {
      const { peerUrl } = newMember(2);
      cluster.stores.set(peerUrl, { clusterId: "other", replica: 3, incarnation: "x" });
      const { generation } = await update("addReplica", newMember(2));
      const failures = new Set<number>();
      await until("it failed in words, three times", async () => {
        for (const { stage, error, since } of (await now()).replicas)
          if (stage === "failed" && error?.includes("another cluster") === true)
            failures.add(since);
        return failures.size >= 3;
      });
      const texts = (await handle.query(messages.history)).map(({ text }) => text);
      assert.equal(texts.filter((text) => text.includes("another cluster")).length, 1);
      cluster.stores.delete(peerUrl);
      await settled(generation);
    }));

  test("a mistyped address is fixed by adding the name again", () =>
    withCoordinator([1], "mended-url", {}, async ({ cluster, update, settled }) => {
      cluster.down.add("http://10.9.9.9:1");
      await update("addReplica", { ...newMember(2), peerUrl: "http://10.9.9.9:1" });
      const { generation } = await update("addReplica", newMember(2));
      await settled(generation);
      assert.deepEqual(
        cluster.members.members.map((m) => m.peerUrl),
        [1, 2].map((id) => newMember(id).peerUrl),
      );
    }));

  test("a malformed message is rejected, and blocks nothing", () =>
    withCoordinator([1, 2], "wrong-shapes", {}, async ({ handle, update, settled }) => {
      for (const args of [[], [null], [{ id: 2, status: "active", learnId: 7 }]])
        await handle.signal("replicaStatusChanged", ...args);
      for (const args of [[], [{ generation: 1 }]])
        await assert.rejects(
          handle.executeUpdate("awaitSettled", { args: args as [] }),
          (error: Error) => /two numbers/.test(String(error.cause)),
        );
      const { generation } = await update("removeReplica", { id: 2 });
      await settled(generation);
      const texts = (await handle.query(messages.history)).map((entry) => entry.text);
      assert.equal(
        texts.filter((text) => text.startsWith("refused replicaStatusChanged")).length,
        3,
      );
    }));

  test("signals do what updates do, and their refusals are recorded", () =>
    withCoordinator([1], "signals", {}, async ({ cluster, handle }) => {
      const apiUrl = `http://h2:2/${"a".repeat(600)}`;
      await handle.signal(changeSignal("addReplica"), { ...newMember(2), apiUrl });
      await until("2 votes", () => cluster.voters().length === 2);
      await handle.signal(changeSignal("removeReplica"), { id: 77 });
      await until("the refusal is recorded", async () =>
        (await handle.query(messages.history)).some((h) =>
          h.text.includes("replica 77 is not a member"),
        ),
      );
    }));

  test("expectedGeneration is a precondition, and repeating the desired set changes nothing", () =>
    withCoordinator([1], "generations", {}, async ({ update, settled }) => {
      const { generation } = await update("setReplicas", {
        replicas: [1, 2].map(newMember),
        expectedGeneration: 0,
      });
      assert.equal(generation, 1);
      assert.equal(
        (await refusal(update("setReplicas", { replicas: [newMember(1)], expectedGeneration: 0 })))
          .code,
        "generationMismatch",
      );
      assert.equal(
        (await update("setReplicas", { replicas: [1, 2].map(newMember) })).generation,
        1,
      );
      assert.equal(
        (await refusal(update("addReplica", { ...newMember(8), peerUrl: "ftp://x" }))).code,
        "badRequest",
      );
      assert.equal(
        (await refusal(update("addReplica", { ...newMember(8), apiUrl: "http://x/\x1b[2J" }))).code,
        "badRequest",
      );
      await settled(generation);
    }));

  test("continues as new, even in the middle of a change", () =>
    withCoordinator(
      [1, 2, 3],
      "continue-as-new",
      { historyEventsMax: 40 },
      async ({ cluster, name, update, settled }) => {
        cluster.down.add(newMember(9).peerUrl);
        await update("addReplica", newMember(9));
        for (const id of [4, 5]) await update("addReplica", newMember(id));
        await until("both vote", () => cluster.voters().length === 5);
        cluster.down.clear();
        const last = await update("removeReplica", { id: 2 });
        await settled(last.generation);
        assert.equal(cluster.voters().length, 5);
        const described = await temporal.client.workflow
          .getHandle(messages.coordinatorWorkflowId(name))
          .describe();
        assert.notEqual(
          described.raw.workflowExecutionInfo?.firstRunId,
          described.runId,
          "it went on as new",
        );
      },
    ));

  test("a cancelled coordinator ends, and does not fail its last workflow task forever", () =>
    withCoordinator([1, 2, 3], "cancelled", {}, async ({ handle, now }) => {
      await until("it is idle", async () => (await now()).phase === "settled");
      await handle.cancel();
      await until(
        "it has ended",
        async () => (await handle.describe()).status.name === "CANCELLED",
      );
    }));

  test("a voter that was removed while its epoch was decided goes with the next change", () => {
    const cluster = createFakeCluster([1, 2, 3, 4]);
    const members = cluster.members.members.filter(({ id }) => id !== 4);
    cluster.members = { ...cluster.members, members, removed: [4 as never] };
    const body = async ({ update, settled }: Run) => {
      const { generation } = await update("addReplica", newMember(5));
      await settled(generation);
      assert.deepEqual(cluster.voters(), [1, 2, 3, 5]);
    };
    return withCoordinator([1, 2, 3], "stray-voter", {}, body, cluster);
  });

  test("a replica's URLs are changed without an epoch, and those of another are refused", () =>
    withCoordinator([1, 2, 3], "move", {}, async ({ cluster, update, settled }) => {
      const { generation } = await update("updateReplica", {
        id: 2,
        peerUrl: "http://10.0.1.2:7111",
      });
      await settled(generation);
      const [, moved] = cluster.members.members;
      assert.deepEqual(
        [moved?.peerUrl, moved?.apiUrl],
        ["http://10.0.1.2:7111", newMember(2).apiUrl],
      );
      assert.equal(cluster.chain.length, 1);
      assert.equal(
        (await refusal(update("updateReplica", { id: 2, peerUrl: newMember(3).peerUrl }))).code,
        "badRequest",
      );
    }));

  test("a member added after a backup of Temporal is not removed by the restored coordinator", () =>
    withCoordinator([1, 2, 3], "put-back", {}, (run) =>
      leavesAsItIs(run, [1, 4, 5], () => {
        const { cluster } = run;
        // Since then 2 and 3 were replaced by 4 and 5.
        const [one] = cluster.members.members;
        const since = [4, 5].map((id) => ({
          ...newMember(id),
          id,
          voter: true,
          incarnation: `store-${id}`,
          leaving: false,
        }));
        cluster.members = {
          ...cluster.members,
          nextId: 6,
          members: [one, ...since],
          removed: [2, 3],
        } as unknown as typeof cluster.members;
        cluster.chain.push({ epoch: 3, voters: [1, 4, 5] });
      }),
    ));
});

function saysWhyItKeepsCoordinating(now: Run["now"]): Promise<void> {
  return until("it says why it waits", async () =>
    (await now()).replicas.some(({ error }) => error?.includes("cannot use its Temporal") === true),
  );
}
