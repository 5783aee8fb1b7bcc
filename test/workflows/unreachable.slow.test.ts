/** A Temporal outage, after which it returns at the same address with its data. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { noTelemetry } from "../../scripts/tools.mjs";
import { createTemporal } from "../../server/temporal/client.ts";
import { startWorker } from "../../server/temporal/worker.ts";
import { freeBase } from "../support/cluster.ts";
import { eventually, scaled } from "../support/wait.ts";
import { createFakeCluster, fakeReplica, newMember } from "./support/cluster.ts";
import { temporalCli } from "./support/temporal.ts";

const temporalTimeoutMs = scaled(60_000);

test("after a Temporal outage the worker polls for work as soon as it is back", async () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-away-"));
  const port = await freeBase();
  const address = `127.0.0.1:${port}`;
  const start = (): ChildProcess => {
    const flags = [
      "--ip",
      "127.0.0.1",
      "--port",
      `${port}`,
      "--headless",
      "--db-filename",
      join(folder, "temporal.db"),
    ];
    return spawn(temporalCli(), ["server", "start-dev", "--log-level", "never", ...flags], {
      env: { ...process.env, ...noTelemetry },
      stdio: "ignore",
    });
  };
  const reported: string[] = [];
  const notify = (_: object, text = "") => void reported.push(text);
  const log = { debug() {}, info: notify, warn: notify, error: notify };
  const cluster = createFakeCluster([1, 2, 3]);
  const settings = { cluster: "away", address, namespace: "default" };
  const server = createTemporal({
    settings,
    self: () => 1 as never,
    clusterId: () => "c1",
    ownTerm: async () => 0,
    log,
  });
  const ends = new AbortController();
  let temporal = start();
  const worker = startWorker({
    settings,
    replica: fakeReplica(cluster, 1),
    log,
    signal: ends.signal,
    shutdownGraceMs: 100,
  });
  const moved = (to: string) =>
    server.workflows.coordinatorUpdate("updateReplica", { id: 2, apiUrl: to });
  const accepted = (to: string) =>
    eventually(`${to} is accepted`, temporalTimeoutMs, () =>
      moved(to).then(
        () => true,
        () => false,
      ),
    );
  try {
    await eventually("the worker runs", temporalTimeoutMs, () =>
      reported.includes("the worker runs"),
    );
    await accepted("http://10.0.1.2:7110");
    temporal.kill("SIGKILL");
    await once(temporal, "exit");
    await sleep(7_000);
    temporal = start();
    await eventually(
      "it works again",
      temporalTimeoutMs,
      () => reported.filter((text) => text === "the worker runs").length === 2,
    );
    await accepted(newMember(2).apiUrl);
  } finally {
    ends.abort();
    await worker;
    await server.close();
    temporal.kill("SIGKILL");
    await once(temporal, "exit");
    rmSync(folder, { recursive: true, force: true });
  }
  assert.equal(reported.filter((text) => text.startsWith("the worker from before")).length, 0);
});
