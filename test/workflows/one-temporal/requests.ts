/** The response to a change of members that its coordinator cannot take, or has taken before. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { WorkflowHandle } from "@temporalio/client";
import { createTemporal } from "../../../server/temporal/client.ts";
import { openClient } from "../../../server/temporal/connection.ts";
import {
  missingSearchAttributes,
  registerSearchAttributes,
} from "../../../server/temporal/search-attributes.ts";
import { startWorker } from "../../../server/temporal/worker.ts";
import * as messages from "../../../workflows/messages.ts";
import { scaled, until } from "../../support/wait.ts";
import { changeUpdate } from "../support/changes.ts";
import { createFakeCluster, fakeReplica } from "../support/cluster.ts";
import { log, type Run, refusal, temporal, withCoordinator } from "../support/coordinator.ts";
import { recordHistory } from "../support/temporal.ts";

const temporalTimeoutMs = scaled(60_000);
type Server = ReturnType<typeof createTemporal>;

async function withServer(
  cluster: string,
  waitsMs: number,
  body: (server: Server) => Promise<void>,
): Promise<void> {
  const settings = { cluster, address: temporal.address, namespace: "default" };
  const server = createTemporal({
    settings,
    self: () => 1 as never,
    clusterId: () => "c1",
    ownTerm: async () => 0,
    log,
    timeoutMs: waitsMs,
  });
  await body(server).finally(() => server.close());
}

const move = (server: Server, apiUrl: string) =>
  server.workflows.coordinatorUpdate("updateReplica", { id: 2, apiUrl });

test("if no worker has ever run, a change names the missing worker and its Temporal", () =>
  withServer("workless", 200, async (server) => {
    await server.ensureWorkflows({ self: 1 as never, members: { coordinator: 1 as never } });
    const reason = new RegExp(
      `no worker of datacenter 1 has polled Temporal at ${temporal.address} for work .*epoxy-workless-dc-1`,
    );
    await assert.rejects(move(server, "http://10.0.1.2:7110"), {
      code: "coordinatorUnreachable",
      message: reason,
    });
  }));

// While a step waits for a worker, Temporal buffers one query and rejects all others at once. That
// is no response of the workflow.
test("after a restart, a change is not sent until the worker is up, despite other queries", async () => {
  const cluster = createFakeCluster([1, 2, 3]);
  const ends = new AbortController();
  const runs: Run[] = [];
  const read = async (run: Run) => {
    runs.push(run);
    await until(
      "the cluster is read",
      async () => (await run.handle.query(messages.clusterConfig)) !== null,
    );
  };
  await withCoordinator([1, 2, 3], "asked-at-once", {}, read, cluster, { ends: false });
  const { handle, name } = runs[0] as Run;
  await handle.signal(messages.lookAgain);
  const others = openClient(
    { cluster: name, address: temporal.address, namespace: "default" },
    log,
  );
  const looks = [1, 2].map(() =>
    others.client.workflow.getHandle(handle.workflowId).query(messages.reconfiguration),
  );
  await assert.rejects(Promise.all(looks), ({ cause }: Error) =>
    /buffer is full/.test(String(cause)),
  );
  await withServer(name, 200, (server) =>
    assert.rejects(move(server, "http://10.0.1.2:7110"), {
      code: "coordinatorUnreachable",
      message: new RegExp(
        `the worker of datacenter 1 does not respond; it last polled Temporal at ${temporal.address} for work \\d+ s ago`,
      ),
    }),
  );
  await withServer(name, temporalTimeoutMs, async (server) => {
    const requested = move(server, "http://10.0.1.3:7110");
    const settings = { cluster: name, address: temporal.address, namespace: "default" };
    const worker = startWorker({
      settings,
      replica: fakeReplica(cluster, 1),
      log,
      signal: ends.signal,
      shutdownGraceMs: 100,
    });
    try {
      await requested;
      const moves = (await handle.query(messages.history))
        .map(({ text }) => text)
        .filter((text) => text.startsWith("move"));
      assert.deepEqual(moves, ["move 2 to http://10.0.0.2:7111, http://10.0.1.3:7110"]);
    } finally {
      ends.abort();
      await worker;
      await others.close();
      await handle.terminate("the test is over");
    }
  });
});

const report = { id: 2, status: "active", epoch: 1 } as const;

/**
 * Its steps take time without using CPU. The function that it returns sends another server's query.
 */
async function withSlowSteps(
  name: string,
  body: (run: Run, send: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  let stepMs = 0;
  const slowly = <T>(payloads: T) => sleep(stepMs, payloads);
  const codec = { encode: slowly, decode: slowly };
  const whenSettled = async (run: Run) => {
    await until("it is settled", async () => (await run.now()).phase === "settled");
    stepMs = 300;
    const other = openClient(
      { cluster: run.name, address: temporal.address, namespace: "default" },
      log,
    );
    try {
      await body(run, () =>
        other.client.workflow.getHandle(run.handle.workflowId).query(messages.reconfiguration),
      );
    } finally {
      stepMs = 0;
      await other.close();
    }
  };
  await withCoordinator(
    [1, 2, 3],
    name,
    { historyEventsMax: 10_000 },
    whenSettled,
    createFakeCluster([1, 2, 3]),
    { codec },
  );
}

// A step is always in progress here, with another client's query buffered, so the server's query is
// rejected each time.
test("a busy coordinator takes a change, though others always query it first", () =>
  withSlowSteps("busy", async ({ name, handle }, request) => {
    let isTaken = false;
    let refusals = 0;
    const again = async (everyMs: number, send: () => Promise<unknown>) => {
      while (!isTaken) await Promise.all([send().catch(() => refusals++), sleep(everyMs)]);
    };
    const sent = [again(100, () => handle.signal(messages.replicaStatusChanged, report))];
    for (let n = 0; n < 4; n++) sent.push(again(5, request));
    try {
      await until("queries are rejected", () => refusals > 20);
      await withServer(
        name,
        8_000,
        async (server) => void (await move(server, "http://10.0.1.2:7110")),
      );
    } finally {
      isTaken = true;
      await Promise.all(sent);
    }
  }));

test("a busy coordinator's state is shown, though another server queries it at the same time", () =>
  withSlowSteps("shown", ({ name, handle }, send) =>
    withServer(name, temporalTimeoutMs, async (server) => {
      const isOneRefused = async () => {
        await handle.signal(messages.replicaStatusChanged, report);
        return Promise.all([send(), send()]).then(
          () => false,
          () => true,
        );
      };
      await until("one query waits, and another one is rejected", isOneRefused);
      assert.equal((await server.reconfiguration())?.phase, "settled");
    }),
  ));

test("an update that is retried after its run continued as new gets the same response, and is applied once", () =>
  withCoordinator(
    [1, 2, 3],
    "answered",
    { idleEventsMax: 1 },
    async ({ handle, cluster, settled, now }) => {
      const send = (updateId: string) =>
        handle.executeUpdate(changeUpdate("removeReplica"), { updateId, args: [{ id: 3 }] });
      const response = await send("one");
      await settled(response.generation);
      await until(
        "another run goes on",
        async () => (await handle.describe()).runId !== (await firstRun(handle)),
      );
      const { generation } = await now();
      assert.deepEqual(await send("one"), response);
      assert.deepEqual([(await now()).generation, cluster.voters()], [generation, [1, 2]]);
      assert.equal((await refusal(send("two"))).code, "notFound");
      const { runId } = await handle.describe();
      await recordHistory(temporal, "answered-before", handle.workflowId, runId);
    },
  ));

async function firstRun(handle: WorkflowHandle): Promise<string | null | undefined> {
  return (await handle.describe()).raw.workflowExecutionInfo?.firstRunId;
}

// The last one: what it removes is missing for the others, too.
test("missing search attributes are reported by the worker and by a change, which succeeds once they are registered", async () => {
  const { connection } = temporal;
  const requested = () => missingSearchAttributes(connection, "default");
  assert.deepEqual(await requested(), []);
  const names = ["EpoxyPhase", "EpoxyVoters"];
  await connection.operatorService.removeSearchAttributes({
    namespace: "default",
    searchAttributes: names,
  });
  await until("they are gone", async () => (await requested())?.length === 2);
  assert.deepEqual(await requested(), names);
  await withCoordinator([1, 2, 3], "bare", {}, async ({ name, handle }) => {
    await until(
      "a step is tried again",
      async () => ((await handle.describe()).raw.pendingWorkflowTask?.attempt ?? 0) > 1,
    );
    await withServer(name, 2_000, (server) =>
      assert.rejects(move(server, "http://10.0.1.2:7110"), {
        code: "coordinatorUnreachable",
        message:
          /lacks search attributes \(.*Epoxy.*\): create them in namespace default: EpoxyPhase=Keyword, EpoxyDatacenter=Keyword/,
      }),
    );
    await registerSearchAttributes({ address: temporal.address }, "default", log);
    await withServer(
      name,
      temporalTimeoutMs,
      async (server) => void (await move(server, "http://10.0.1.2:7110")),
    );
  });
});
