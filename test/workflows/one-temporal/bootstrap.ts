/**
 * `--bootstrap` and `epoxy init` on an empty Redis, while Temporal has the workflows of a cluster
 * of that name and none of its workers runs.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { formCluster } from "../../../server/bootstrap.ts";
import { assemble, close } from "../../../server/components.ts";
import { loadSettings } from "../../../server/settings/settings.ts";
import { replicaWorkflowId } from "../../../workflows/messages.ts";
import { peerPortOf, startWithBootstrap } from "../../support/bootstrapping.ts";
import { freePort } from "../../support/ports.ts";
import { startRedis } from "../../support/redis.ts";
import { createMemoryCluster, formed } from "../../support/steady-cluster.ts";
import { until } from "../../support/wait.ts";
import { createFakeCluster } from "../support/cluster.ts";
import { temporal, withCoordinator } from "../support/coordinator.ts";

const unusedUrl = async () => `http://127.0.0.1:${await freePort()}`;

async function startEmpty(t: TestContext, cluster: string): Promise<string> {
  const redis = await startRedis();
  t.after(() => redis.stop());
  return startWithBootstrap(t, redis.url, { cluster, temporal: temporal.address });
}

/** Step 0b at dc-1, for a list with dc-2 and further datacenters at these addresses. */
async function initEmpty(cluster: string, others: readonly string[]): Promise<boolean> {
  const redis = await startRedis();
  const flags = {
    name: "dc-1",
    cluster,
    store: redis.url,
    temporal: temporal.address,
    logLevel: "silent",
  };
  const settings = loadSettings({ flags, environment: {} });
  const components = await assemble(settings, "server", () => settings);
  const [self, ...rest] = [await unusedUrl(), ...others].map((url, i) => ({
    name: `dc-${i + 1}`,
    peerUrl: url,
    apiUrl: url,
  }));
  try {
    await components.replica.start();
    return await formCluster(components, self, rest);
  } finally {
    await components.replica.stop();
    await close(components);
    await redis.stop();
  }
}

/**
 * Lets a coordinator read a cluster of dc-1 and these others, and stops its worker.
 * @returns the name of the cluster
 */
async function record(
  t: TestContext,
  clusterId: string,
  others: readonly string[],
): Promise<string> {
  const urls = [await unusedUrl(), ...others];
  const ids = urls.map((_, i) => i + 1);
  const cluster = createFakeCluster(ids);
  cluster.clusterId = clusterId;
  const members = cluster.members.members.map((member, i) => ({
    ...member,
    peerUrl: urls[i] as string,
    apiUrl: urls[i] as string,
  }));
  cluster.members = { ...cluster.members, members };
  let recorded = "";
  const read: Parameters<typeof withCoordinator>[3] = async ({ name, handle }) => {
    await until(
      "it has read the cluster",
      async () => (await handle.query("clusterConfig")) !== null,
    );
    t.after(() => handle.terminate());
    recorded = name;
  };
  await withCoordinator(ids, "bootstrap", {}, read, cluster, { ends: false });
  return recorded;
}

test("bootstrap is refused while a recorded member still is one, or is unreachable", async (t) => {
  const member = (await formed(t, { datacenters: 2 })).replica(2);
  const name = await record(t, member.report().clusterId ?? "", [
    await peerPortOf(t, member),
    await unusedUrl(),
  ]);
  assert.match(
    await startEmpty(t, name),
    /second cluster .* dc-2 \S+ as a member, and it still is one; .* dc-3 .* cannot be checked/,
  );
  assert.equal(await startEmpty(t, `${name}-new`), "serves");
});

test("bootstrap works when the cluster had no other member, or all of them are empty", async (t) => {
  assert.equal(await startEmpty(t, await record(t, "c1", [])), "serves");
  const emptied = await createMemoryCluster({ datacenters: 1 });
  t.after(() => emptied.stop());
  assert.equal(
    await startEmpty(t, await record(t, "c1", [await peerPortOf(t, emptied.replica(1))])),
    "serves",
  );
});

test("bootstrap is refused in a datacenter that was added later and has a Temporal of its own", async (t) => {
  const workflowId = replicaWorkflowId("added", 4);
  const handle = await temporal.client.workflow.start("replica", {
    workflowId,
    taskQueue: "added",
    args: [{ cluster: "added", id: 4 }],
  });
  t.after(() => handle.terminate());
  await until("it is listed", async () => {
    for await (const _ of temporal.client.workflow.list({ query: `WorkflowId = '${workflowId}'` }))
      return true;
    return false;
  });
  assert.match(await startEmpty(t, "added"), /second cluster .* replica 4/);
  assert.equal(
    await initEmpty("added", [await unusedUrl()]),
    true,
    "the replica may be one of a longer list",
  );
});

test("init is refused if Temporal has a member that the list lacks, but not for listed ones that have moved", async (t) => {
  const listed = await unusedUrl();
  const name = await record(t, "c1", [listed, await unusedUrl()]);
  await assert.rejects(
    initEmpty(name, [listed]),
    /second cluster "[^"]+": Temporal lists dc-3 .* cannot be checked\. .* members rejoin/,
  );
  assert.equal(await initEmpty(name, [await unusedUrl(), await unusedUrl()]), true);
});
