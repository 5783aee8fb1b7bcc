/**
 * The workflows in Temporal, used by their names alone, as by an operator who knows nothing else of
 * the project.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Client, Connection, WorkflowUpdateFailedError } from "@temporalio/client";
import { type ApiResponse, apiAt, bodyOf, type ErrorResponse } from "../../support/api.ts";
import { isRunning } from "../../support/cluster.ts";
import { startDatacenter, type TestDatacenter } from "../../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster } from "./cluster.ts";

type Member = {
  readonly id: number;
  readonly name: string;
  readonly status: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
};
type ClusterBody = {
  readonly epoch: number;
  readonly coordinator: number;
  readonly replicas: readonly Member[];
  readonly reconfiguration: {
    readonly generation: number;
    readonly phase: string;
    readonly workflowUrl: string | null;
  } | null;
};
const json = { "content-type": "application/json" };

describe("Temporal", () => {
  let connection: Connection;
  let client: Client;
  let learner: TestDatacenter | null = null;
  before(async () => {
    connection = await Connection.connect({ address: cluster.view.temporal.address });
    client = new Client({ connection, namespace: cluster.view.temporal.namespace });
  });
  after(async () => {
    await connection?.close();
    await learner?.end();
  });
  const coordinator = () => client.workflow.getHandle("epoxy/default/coordinator");
  const details = async () =>
    (await coordinator().query<{ currentDetails?: string }, []>("__temporal_workflow_metadata"))
      .currentDetails ?? "";
  const view = async (datacenter: number) =>
    bodyOf<ClusterBody>(await cluster.api(datacenter).request("GET", "/v1/cluster"), 200);
  const names = async () =>
    (await view(2)).replicas.filter(({ status }) => status === "active").map(({ name }) => name);
  const specOf = ({ id, name, peerUrl, apiUrl }: Member) => ({ id, name, peerUrl, apiUrl });
  const attributes = async () => {
    const { searchAttributes } = await coordinator().describe();
    return ["EpoxyPhase", "EpoxyDatacenter", "EpoxyEpoch", "EpoxyVoters"].map(
      (name) => searchAttributes[name],
    );
  };

  test("the coordinator and each replica have a workflow on their datacenter's task queue", async () => {
    const found = [];
    for (const id of ["coordinator", "replica/1", "replica/2", "replica/3"]) {
      const { type, taskQueue, status } = await client.workflow
        .getHandle(`epoxy/default/${id}`)
        .describe();
      found.push([id, type, taskQueue, status.name]);
    }
    assert.deepEqual(found, [
      ["coordinator", "coordinator", "epoxy-default-dc-1", "RUNNING"],
      ["replica/1", "replica", "epoxy-default-dc-1", "RUNNING"],
      ["replica/2", "replica", "epoxy-default-dc-2", "RUNNING"],
      ["replica/3", "replica", "epoxy-default-dc-3", "RUNNING"],
    ]);
  });

  test("the coordinator responds to queries, and is found by its search attributes", async () => {
    await eventually(
      "it is settled",
      hangTimeoutMs,
      async () => (await view(1)).reconfiguration?.phase === "settled",
    );
    const { epoch, replicas } = await view(1);
    const config = await coordinator().query<
      { epoch: number; coordinator: number; replicas: readonly Member[] },
      []
    >("clusterConfig");
    assert.deepEqual(
      [config.epoch, config.coordinator, config.replicas.map(({ id }) => id)],
      [epoch, 1, replicas.map(({ id }) => id)],
    );
    const { phase, generation } = await coordinator().query<
      { phase: string; generation: number },
      []
    >("reconfiguration");
    assert.deepEqual([phase, generation], ["settled", (await view(3)).reconfiguration?.generation]);
    const history = await coordinator().query<readonly { text: string }[], []>("history");
    assert.ok(history.length > 0 && history.length <= 100);
    const progress = await client.workflow
      .getHandle("epoxy/default/replica/3")
      .query<{ stage: string }, []>("progress");
    assert.equal(typeof progress.stage, "string");
    await eventually("its attributes follow", hangTimeoutMs, async () => {
      const [phases, datacenters, epochs, voters] = await attributes();
      return (
        `${phases}|${datacenters?.length}|${epochs}|${voters?.length}` === `settled|1|${epoch}|3`
      );
    });
    const found: string[] = [];
    await eventually("a search finds it", hangTimeoutMs, async () => {
      for await (const { workflowId } of client.workflow.list({
        query: `EpoxyPhase = "settled" AND EpoxyEpoch = ${epoch}`,
      }))
        found.push(workflowId);
      return found.includes("epoxy/default/coordinator");
    });
  });

  test("signals alone complete a change, and the details show refusals, progress and completion", async () => {
    await coordinator().signal("addReplica", { nme: "dc-5" });
    await eventually("the refusal can be read", hangTimeoutMs, async () =>
      /addReplica.*refused|refused.*addReplica/i.test(await details()),
    );
    learner = await startDatacenter(cluster, "dc-5");
    const { peerUrl, apiUrl } = learner;
    await coordinator().signal("addReplica", { name: "dc-5", peerUrl, apiUrl });
    await eventually("dc-5 votes", hangTimeoutMs, async () => (await names()).includes("dc-5"));
    await eventually("it is settled", hangTimeoutMs, async () =>
      /\*\*settled\*\*/.test(await details()),
    );
    assert.match(await details(), /dc-5/);
    const { replicas } = await view(2);
    const id = replicas.find(({ name }) => name === "dc-5")?.id;
    assert.equal(id, 5);
    await eventually(
      "four voters are found",
      hangTimeoutMs,
      async () => (await attributes())[3]?.length === 4,
    );
    await coordinator().signal("removeReplica", { id });
    await eventually(
      "dc-5 is gone",
      hangTimeoutMs,
      async () => !(await view(1)).replicas.some((each) => each.id === id),
    );
  });

  test("updates are validated, return the generation at once, and can be waited for", async () => {
    const refused = async (name: string, argument: object) => {
      await assert.rejects(
        coordinator().executeUpdate(name, { args: [argument] }),
        WorkflowUpdateFailedError,
      );
    };
    await refused("addReplica", {
      name: "a b",
      peerUrl: "http://127.0.0.1:1",
      apiUrl: "http://127.0.0.1:2",
    });
    await refused("removeReplica", { id: 99 });
    await refused("setReplicas", { replicas: [] });
    await refused("cancelReconfiguration", { generation: 999 });
    const replicas = (await view(1)).replicas.map(specOf);
    type Accepted = { readonly generation: number };
    const { generation } = await coordinator().executeUpdate<Accepted, [object]>("setReplicas", {
      args: [{ replicas }],
    });
    await refused("setReplicas", { replicas, expectedGeneration: generation + 5 });
    const awaited = await coordinator().executeUpdate<{ readonly settled: boolean }, [object]>(
      "awaitSettled",
      {
        args: [{ generation, ms: hangTimeoutMs }],
      },
    );
    assert.equal(awaited.settled, true);
    // A server caches the workflow's state, and does not query it for each request.
    await eventually(
      "the view says so",
      hangTimeoutMs,
      async () => (await view(1)).reconfiguration?.phase === "settled",
    );
  });

  test("any datacenter takes membership changes over HTTP, and responds with 202, 400, 404 or 409", async () => {
    const send = (
      datacenter: number,
      method: string,
      path: string,
      body?: object,
    ): Promise<ApiResponse> =>
      cluster
        .api(datacenter)
        .request(
          method,
          `/v1/cluster${path}`,
          body === undefined ? {} : { body: JSON.stringify(body), headers: json },
        );
    const { replicas } = await view(3);
    const { generation } = bodyOf<{ generation: number }>(
      await send(3, "PUT", "/replicas", { replicas }),
      202,
    );
    const stale = await send(2, "PUT", "/replicas", {
      replicas: replicas.map(specOf),
      expectedGeneration: generation + 7,
    });
    assert.equal(bodyOf<ErrorResponse>(stale, 409).error.code, "generationMismatch");
    for (const response of [
      await send(2, "DELETE", "/replicas/99"),
      await send(3, "PATCH", "/replicas/99", { apiUrl: "http://127.0.0.1:9" }),
      await send(3, "POST", "/replicas/99/replace", {
        name: "x",
        peerUrl: "http://127.0.0.1:8",
        apiUrl: "http://127.0.0.1:9",
      }),
      await send(2, "POST", "/replicas", {
        name: "dc-1",
        peerUrl: "http://127.0.0.1:8",
        apiUrl: "http://127.0.0.1:9",
      }),
      await send(2, "POST", "/cancel", { generation: 999 }),
      await send(2, "POST", "/cancel"),
    ])
      assert.ok([400, 404, 409].includes(response.status), `${response.status} ${response.text}`);
    const third = replicas[2] as Member;
    bodyOf(
      await send(2, "PATCH", "/replicas/3", {
        apiUrl: third.apiUrl.replace("127.0.0.1", "localhost"),
      }),
      202,
    );
    await eventually(
      "it is seen",
      hangTimeoutMs,
      async () => (await view(1)).replicas[2]?.apiUrl.includes("localhost") === true,
    );
    bodyOf(await send(2, "PATCH", "/replicas/3", { apiUrl: third.apiUrl }), 202);
  });

  test("while Temporal hangs, membership changes get 503 and other requests succeed, and it recovers afterwards", async () => {
    const pid = cluster.view.temporal.pid as number;
    const worker = apiAt(`http://127.0.0.1:${cluster.port + 19}`);
    await eventually("its worker is ready", hangTimeoutMs, () => worker.isReady());
    const [stopped = 0] = cluster.pids(3, "worker");
    process.kill(pid, "SIGSTOP");
    cluster.signal("SIGTERM", 3, "worker");
    try {
      for (const datacenter of [1, 2]) {
        const response = await cluster.api(datacenter).request("DELETE", "/v1/cluster/replicas/99");
        const { error } = bodyOf<ErrorResponse>(response, 503);
        assert.equal(error.code, "coordinatorUnreachable");
        assert.ok(Number(response.headers["retry-after"]) >= 1);
        assert.equal((await view(datacenter)).reconfiguration, null);
        bodyOf(await cluster.api(datacenter).put("while Temporal hangs", "written"), 200);
        assert.equal(await cluster.api(datacenter).isReady(), true);
      }
      await eventually("it says so", hangTimeoutMs, async () =>
        (await worker.request("GET", "/readyz")).text.includes("Temporal"),
      );
      assert.match((await worker.request("GET", "/metrics")).text, /^epoxy_temporal_reachable 0$/m);
      await eventually(
        "a worker has exited after its stop signal",
        hangTimeoutMs,
        () => !isRunning(stopped),
      );
    } finally {
      process.kill(pid, "SIGCONT");
    }
    await eventually(
      "it responds again",
      hangTimeoutMs,
      async () => (await view(2)).reconfiguration?.phase === "settled",
    );
    await eventually("it is ready again", hangTimeoutMs, () => worker.isReady());
  });
});
