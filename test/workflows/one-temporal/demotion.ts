/** RECONFIGURE step 1a in the coordinator workflow, while the new datacenters do not respond. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { until } from "../../support/wait.ts";
import { newMember } from "../support/cluster.ts";
import { type Run, withCoordinator } from "../support/coordinator.ts";

const learner = (id: number) => ({ ...newMember(id), voter: false });
const epochs = ({ cluster }: Run) => cluster.chain.map(({ voters }) => voters.join());

function untilWaiting({ now }: Run, count: number): Promise<unknown> {
  return until(
    `${count} voters wait`,
    async () =>
      (await now()).replicas.filter(({ stage }) => /^keeps its vote/.test(stage)).length === count,
  );
}

async function requestSwap(run: Run): Promise<number> {
  for (const id of [4, 5]) run.cluster.down.add(newMember(id).peerUrl);
  const { generation } = await run.update("setReplicas", {
    replicas: [newMember(1), learner(2), learner(3), newMember(4), newMember(5)],
  });
  await untilWaiting(run, 2);
  return generation;
}

async function requestAddAndRemove(run: Run): Promise<number> {
  run.cluster.down.add(newMember(4).peerUrl);
  await run.update("addReplica", newMember(4));
  const { generation } = await run.update("removeReplica", { id: 3 });
  await untilWaiting(run, 1);
  return generation;
}

describe("1a: promote before demoting", () => {
  test("each new voter lets one old voter become a learner", () =>
    withCoordinator([1, 2, 3], "swap", {}, async (run) => {
      // A former voter's health check must find its own store.
      for (const { id, peerUrl, incarnation } of run.cluster.members.members)
        run.cluster.stores.set(peerUrl, {
          clusterId: run.cluster.clusterId,
          replica: id,
          incarnation,
        });
      const generation = await requestSwap(run);
      run.cluster.down.delete(newMember(4).peerUrl);
      await until("one has stepped down", () => run.cluster.chain.length >= 3);
      run.cluster.down.clear();
      await run.settled(generation);
      assert.deepEqual(epochs(run), ["1,2,3", "1,2,3,4", "1,2,4", "1,2,4,5", "1,4,5"]);
    }));

  test("a cancel leaves all the old voters", () =>
    withCoordinator([1, 2, 3], "swap-cancelled", {}, async (run) => {
      const { members } = run.cluster.members;
      const { generation } = await run.update("cancelReconfiguration", {
        generation: await requestSwap(run),
      });
      await run.settled(generation);
      assert.deepEqual([epochs(run), run.cluster.members.members], [["1,2,3"], members]);
    }));

  test("a removal waits for an addition, also if the voter is briefly suspected", () =>
    withCoordinator([1, 2, 3], "removal-waits", {}, async (run) => {
      const generation = await requestAddAndRemove(run);
      let reads = 0;
      run.cluster.beforeChange = async () => {
        if (++reads === 2) run.cluster.down.add(newMember(3).peerUrl);
        else run.cluster.down.delete(newMember(3).peerUrl);
      };
      await until("the suspicion is over", () => reads > 3);
      assert.ok(run.cluster.members.members.every(({ leaving }) => !leaving));
      run.cluster.down.clear();
      await run.settled(generation);
      assert.deepEqual(epochs(run), ["1,2,3", "1,2,3,4", "1,2,4"]);
    }));

  test("a voter that fails while its removal waits is removed", () =>
    withCoordinator([1, 2, 3], "fails-while-waiting", {}, async (run) => {
      await requestAddAndRemove(run);
      run.cluster.down.add(newMember(3).peerUrl);
      await until("it is removed", () => run.cluster.members.removed.length === 1);
      assert.deepEqual(epochs(run), ["1,2,3", "1,2"]);
    }));

  test("a demotion that has not begun is postponed by a later addition", () =>
    withCoordinator([1, 2, 3], "demotion-postponed", {}, async (run) => {
      run.cluster.voterChangesAway = Number.POSITIVE_INFINITY;
      run.cluster.down.add(newMember(4).peerUrl);
      await run.update("removeReplica", { id: 3 });
      await until(
        "it tries to step down",
        async () => (await run.now()).replicas[0]?.error != null,
      );
      const { generation } = await run.update("addReplica", newMember(4));
      await untilWaiting(run, 1);
      run.cluster.voterChangesAway = 0;
      run.cluster.down.clear();
      await run.settled(generation);
      assert.deepEqual(epochs(run), ["1,2,3", "1,2,3,4", "1,2,4"]);
    }));
});
