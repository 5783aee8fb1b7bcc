import assert from "node:assert/strict";
import { test } from "node:test";
import { createMemoryCluster, until } from "../support/virtual-cluster.ts";
import { transferAlmostAll, transferSnapshot } from "./learner.ts";

test("a voter that has lost its progress record refuses a late page of its snapshot", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2, learns: false });
  t.after(() => cluster.stop());
  await cluster.begin();
  await cluster.join(2);
  let isArmed = false;
  let resume: (() => void) | undefined;
  const worker = await cluster.start(2, {
    loops: "sync",
    store: (store) => ({
      ...store,
      async transact(step, options) {
        if (isArmed && resume === undefined)
          await new Promise((resolve) => {
            resume = resolve;
          });
        return store.transact(step, options);
      },
    }),
  });
  const server = await cluster.start(2);
  const cursor = await transferAlmostAll(server);
  await worker.replica.refresh();
  isArmed = true;
  const late = worker.replica.learnPage({ source: 1, cursor });
  await until("the worker is paused in the last page", () => resume !== undefined);
  await transferSnapshot(server, cursor);
  await cluster.replica(1).changeVoters([1, 2], { timeoutMs: 10_000 });
  await until("the replica votes", () => server.replica.report().epoch === 2);

  cluster.datacenter(2).disk.records.delete("m:progress");
  worker.store.dropCache();
  resume();
  await assert.rejects(late, /another snapshot transfer has started or completed/);
  assert.deepEqual(worker.fatal, []);
});
