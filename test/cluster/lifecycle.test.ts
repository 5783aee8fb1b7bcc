/**
 * `epoxy dev --tls` as a process: how long it takes to be ready, what it encrypts, what it leaves
 * behind, what survives it.
 */

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { writeCertificates } from "../../cli/dev/certificates.ts";
import { portIsTaken } from "../../cli/dev/processes.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { spawnCli } from "../cli/api-stub.ts";
import { type ApiResponse, bodyOf, NoResponse, untilServing } from "../support/api.ts";
import { freeBase, isRunning, startCluster, type TestCluster } from "../support/cluster.ts";
import { dataRoot } from "../support/data-root.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

describe("three datacenters", () => {
  let cluster: TestCluster | null = null;
  const running = (): TestCluster => {
    assert.ok(cluster !== null, "the cluster did not start");
    return cluster;
  };
  const again = async () => {
    const { folder, port } = running();
    cluster = await startCluster({ data: folder, port });
  };
  after(() => cluster?.end());

  test("epoxy dev prints the cluster once all datacenters vote and are ready", async (t) => {
    cluster = await startCluster({ tls: true });
    t.diagnostic(`ready after ${Math.round(cluster.startedMs)} ms`);
    const { view, port } = cluster;
    assert.deepEqual(
      view.datacenters.map(({ id, name, status, api, peer, redis }) => ({
        id,
        name,
        status,
        api,
        peer,
        redis,
      })),
      [1, 2, 3].map((i) => ({
        id: i,
        name: `dc-${i}`,
        status: "active",
        api: `https://127.0.0.1:${port + 10 * i}`,
        peer: `https://127.0.0.1:${port + 10 * i + 1}`,
        redis: `redis://127.0.0.1:${port + 10 * i + 2}`,
      })),
    );
    assert.equal(view.temporal.address, `127.0.0.1:${port + 1}`);
    assert.equal(view.temporal.ui, `http://127.0.0.1:${port + 2}`);
    assert.equal(view.temporal.namespace, "default");
    for (const i of [1, 2, 3]) {
      assert.equal(cluster.pids(i).length, 3, `dc-${i} has a server, a worker and a Redis`);
      assert.equal(await cluster.api(i).isReady(), true, `dc-${i} is ready`);
      const response: ApiResponse = await cluster.api(i).request("GET", "/v1/cluster");
      const statuses = bodyOf<{ replicas: { status: string }[] }>(response, 200).replicas.map(
        ({ status }) => status,
      );
      assert.deepEqual(statuses, ["active", "active", "active"]);
    }
    assert.equal(isRunning(view.temporal.pid as number), true);
  });

  test("a process that dies is started again and announced", async () => {
    const { restarted, pids } = running();
    const [server = 0] = pids(2, "server");
    const [redis = 0] = pids(3, "redis");
    running().signal("SIGKILL", 2, "server");
    running().signal("SIGKILL", 3, "redis");
    await eventually("both are announced", hangTimeoutMs, () => restarted.length === 2);
    const event = (process: string) => restarted.find((each) => each.process === process);
    assert.equal(event("server")?.datacenter, 2);
    assert.equal(event("redis")?.datacenter, 3);
    assert.deepEqual([isRunning(server), isRunning(redis)], [false, false]);
    await untilServing(...[1, 2, 3].map((i) => running().api(i)));
    bodyOf(await running().api(3).put("after a restart", "yes"), 200);
    assert.equal(await running().api(2).value("after a restart"), "yes");
  });

  test("a write at one datacenter is read at another, and a new certificate needs no restart", async (t) => {
    const { ca = "", datacenters } = running().view;
    const [first, , last] = datacenters.map(({ api }) => api) as [string, string, string];
    const epoxy = (...args: string[]) => spawnCli(args, { env: { NODE_EXTRA_CA_CERTS: ca } });
    assert.equal((await epoxy("put", "greeting", "hello", "--api", first)).code, 0);
    assert.equal((await epoxy("get", "greeting", "--api", last)).stdout, "hello");
    const doctor = await epoxy("doctor", "--api", first);
    assert.equal(doctor.code, 0, doctor.stdout);
    assert.match(doctor.stdout, /datacenter 3 \(dc-3\) certificate\s+valid until \d{4}-/);

    const client = createClient({ endpoints: [first], ca: readFileSync(ca, "utf8") });
    t.after(() => client.close());
    assert.equal((await client.get("greeting"))?.value, "hello");

    // A changed CA file is reloaded like any other change: the servers notice it, and stay
    // connected.
    const folder = join(running().folder, "tls");
    await writeCertificates(folder, ["127.0.0.1"]);
    await eventually(
      "each has a certificate of the new CA, and is ready",
      hangTimeoutMs,
      async () =>
        (await Promise.all([1, 2, 3].map((i) => running().api(i).isReady()))).every(Boolean),
    );
    assert.equal((await epoxy("put", "greeting", "again", "--api", last)).code, 0);
    assert.equal((await epoxy("get", "greeting", "--api", first)).stdout, "again");
  });

  test("SIGTERM leaves no process behind, nor does a Ctrl-C that npm passes on a second time", async () => {
    for (const i of [1, 2, 3]) bodyOf(await running().api(i).put(`term/${i}`, `from dc-${i}`), 200);
    for (const _ of "12") process.kill(running().devPid, "SIGINT");
    const { code, left } = await running().stop();
    assert.deepEqual({ code, left }, { code: 0, left: [] });
  });

  test("a restart with the same --data keeps the keys", async () => {
    await again();
    for (const i of [1, 2, 3]) {
      for (const j of [1, 2, 3])
        assert.equal(await running().api(i).value(`term/${j}`), `from dc-${j}`);
      assert.equal(await running().api(i).value("after a restart", "local"), "yes");
    }
    bodyOf(await running().api(2).put("term/1", "once more"), 200);
    assert.equal(await running().api(3).value("term/1"), "once more");
  });

  test("a restart after kill -9 of every process loses no acknowledged write", async (t) => {
    const acknowledged = await killUnderLoad(running());
    t.diagnostic(`${acknowledged.size} writes were acknowledged before the kill`);
    await again();
    for (const i of [1, 2, 3]) {
      await Promise.all(
        [...acknowledged].map(async ([key, value]) =>
          assert.equal(await running().api(i).value(key), value, `${key} at dc-${i}`),
        ),
      );
    }
    bodyOf(await running().api(3).put("after kill -9", "yes"), 200);
    assert.equal(await running().api(1).value("after kill -9"), "yes");
  });

  test("kill -9 of epoxy dev ends its child processes", async () => {
    const { devPid, pids, view } = running();
    const all = [...[1, 2, 3].flatMap((i) => pids(i)), view.temporal.pid as number];
    process.kill(devPid, "SIGKILL");
    await eventually("all are gone", hangTimeoutMs, () => !all.some(isRunning));
  });
});

test("epoxy dev exits and stops its children if it cannot write a datacenter's folder", async (t) => {
  const data = mkdtempSync(join(dataRoot, "epoxy-cluster-"));
  t.after(() => rmSync(data, { recursive: true, force: true }));
  writeFileSync(join(data, "dc-2"), "a file, no folder");
  const port = await freeBase();
  await assert.rejects(startCluster({ data, port }), /ended with code 1:.*dc-2/s);
  for (const left of [port + 1, port + 12])
    assert.equal(await portIsTaken(left), false, `somebody listens on ${left}`);
});

/** Writes from every datacenter until everything is killed. Returns the acknowledged writes. */
async function killUnderLoad(cluster: TestCluster): Promise<Map<string, string>> {
  const acknowledged = new Map<string, string>();
  let killed = false;
  const writers = [1, 2, 3].map(async (i) => {
    for (let n = 0; !killed; n++) {
      const key = `load/${i}/${n}`;
      try {
        const { status } = await cluster.api(i).put(key, `value ${n}`);
        if (status === 200) acknowledged.set(key, `value ${n}`);
      } catch (error) {
        if (!(error instanceof NoResponse)) throw error;
        if (killed) return;
      }
    }
  });
  await eventually("100 writes are acknowledged", hangTimeoutMs, () => acknowledged.size >= 100);
  const killing = cluster.killEverything();
  killed = true;
  await killing;
  await Promise.all(writers);
  return acknowledged;
}
