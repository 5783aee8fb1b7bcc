/** Datacenters come and go while the others serve; what is gone says so. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { launcher } from "../../cli/package-root.ts";
import { type Api, bodyOf, untilServing } from "../support/api.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { startDatacenter, type TestDatacenter } from "../support/datacenter.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { startWriting } from "../support/writing.ts";

type ClusterBody = {
  readonly epoch: number;
  readonly replica: { readonly status: string };
  readonly replicas: readonly {
    readonly id: number;
    readonly name: string;
    readonly status: string;
  }[];
};
const json = { "content-type": "application/json" };

describe("members", () => {
  let cluster: TestCluster;
  let fourth: TestDatacenter | null = null;
  before(async () => {
    cluster = await startCluster({ noRestart: true });
  });
  after(async () => {
    await fourth?.end();
    await cluster.end();
  });
  const view = async (datacenter: number) =>
    bodyOf<ClusterBody>(await cluster.api(datacenter).request("GET", "/v1/cluster"), 200);
  const activeAt = async (api: Api) =>
    bodyOf<ClusterBody>(await api.request("GET", "/v1/cluster"), 200)
      .replicas.filter(({ status }) => status === "active")
      .map(({ id }) => id)
      .join();

  test("a datacenter is added under write load, through one that is not the coordinator's", async (t) => {
    const early = Array.from({ length: 200 }, (_, n) => `early/${n}`);
    await Promise.all(
      early.map(async (key, n) => bodyOf(await cluster.api((n % 3) + 1).put(key, key), 200)),
    );
    fourth = await startDatacenter(cluster, "dc-4");
    const { api, peerUrl, apiUrl } = fourth;
    assert.equal(
      bodyOf<{ error: { code: string } }>(await api.put("too early", "x"), 503).error.code,
      "notReady",
    );
    const writing = startWriting(
      [1, 2, 3].map((i) => cluster.api(i)),
      "added",
    );
    const body = JSON.stringify({ name: "dc-4", peerUrl, apiUrl });
    const startMs = performance.now();
    bodyOf(
      await cluster.api(2).request("POST", "/v1/cluster/replicas", { body, headers: json }),
      202,
    );
    for (const each of [cluster.api(1), cluster.api(2), cluster.api(3), api]) {
      await eventually(
        "all four are active",
        hangTimeoutMs,
        async () => (await activeAt(each)) === "1,2,3,4",
      );
    }
    t.diagnostic(`active after ${Math.round(performance.now() - startMs)} ms`);
    const written = await writing.stop();
    assert.ok(written.length > 0);
    await eventually("dc-4 is ready", hangTimeoutMs, () => api.isReady());
    // A thousand at once are more than a busy server takes.
    for (let at = 0; at < written.length; at += 100)
      await Promise.all(
        written
          .slice(at, at + 100)
          .map(async (key) => assert.equal(await api.value(key), "x", `${key} at dc-4`)),
      );
    for (const key of early) assert.equal(await api.value(key, "local"), key);
    bodyOf(await api.put("from 4", "counted"), 200);
    for (const i of [1, 2, 3]) assert.equal(await cluster.api(i).value("from 4"), "counted");
  });

  const members = (api: string, ...args: readonly string[]) =>
    promisify(execFile)(process.execPath, [launcher, "members", ...args, "--api", api], {
      timeout: hangTimeoutMs,
    });
  /** As `epoxy members --json | sed … | epoxy members set - --wait`. */
  async function edit(
    api: string,
    changes: readonly (readonly [from: string, to: string])[],
  ): Promise<void> {
    const { stdout } = await members(api, "list", "--json");
    const set = members(api, "set", "-", "--wait");
    set.child.stdin?.end(
      changes.reduce((text, [from, to]) => text.replace(`"${from}"`, `"${to}"`), stdout),
    );
    await set;
  }

  test("a datacenter logs that its name differs from its settings, and can be renamed", async () => {
    const rename = async (from: string, to: string) => {
      await edit(cluster.api(1).url, [[from, to]]);
      assert.equal((await view(1)).replicas.find(({ id }) => id === 4)?.name, to);
    };
    await rename("dc-4", "dc-44");
    const line =
      /datacenter \\"dc-44\\"; the settings call it \\"dc-4\\": .*--name dc-44, or rename it/;
    await eventually("it says so", hangTimeoutMs, async () => line.test(fourth?.log() ?? ""));
    await rename("dc-44", "dc-4");
    assert.equal(await activeAt(cluster.api(1)), "1,2,3,4");
  });

  test("three of four voters are a quorum, and two are not", async () => {
    cluster.pause(3);
    bodyOf(await cluster.api(1).put("three of four", "yes"), 200);
    assert.equal(await fourth?.api.value("three of four"), "yes");
    cluster.pause(2);
    const response = await cluster
      .api(1)
      .put("two of four", "no", { headers: { "epoxy-timeout-ms": "1000" } });
    assert.ok(
      [503, 504].includes(response.status),
      `two of four responded ${response.status} ${response.text}`,
    );
    cluster.resume(2);
    cluster.resume(3);
    await untilServing(...[1, 2, 3].map((i) => cluster.api(i)), (fourth as TestDatacenter).api);
  });

  test("a datacenter is removed under write load, through one that is not the coordinator's", async () => {
    bodyOf(await cluster.api(3).put("from 3", "kept"), 200);
    const { epoch } = await view(1);
    const writing = startWriting(
      [cluster.api(1), cluster.api(2), (fourth as TestDatacenter).api],
      "removed",
    );
    const { generation } = bodyOf<{ generation: number }>(
      await cluster.api(2).request("DELETE", "/v1/cluster/replicas/3"),
      202,
    );
    assert.ok(generation > 0);
    await eventually(
      "1, 2 and 4 are members",
      hangTimeoutMs,
      async () => (await view(1)).replicas.map(({ id }) => id).join() === "1,2,4",
    );
    assert.ok((await writing.stop()).length > 0);
    assert.ok((await view(1)).epoch > epoch);
    assert.equal(await cluster.api(1).value("from 3"), "kept");
  });

  test("a removed datacenter serves only local reads, and reports that it was removed", async () => {
    await eventually(
      "it knows",
      hangTimeoutMs,
      async () => (await view(3)).replica.status === "removed",
    );
    const response = await cluster.api(3).put("late", "x");
    assert.match(
      bodyOf<{ error: { code: string; message: string } }>(response, 503).error.message,
      /removed/,
    );
    assert.equal((await cluster.api(3).get("from 3")).status, 503);
    assert.equal(await cluster.api(3).value("from 3", "local"), "kept");
    assert.equal((await cluster.api(3).request("GET", "/readyz")).status, 503);
    assert.equal(await cluster.api(1).value("late"), null);
  });

  test("a removed datacenter cannot be added again with its old Redis", async () => {
    const { peer = "", api = "" } = cluster.view.datacenters[2] ?? {};
    const body = JSON.stringify({ name: "dc-3b", peerUrl: peer, apiUrl: api, voter: false });
    bodyOf(
      await cluster.api(1).request("POST", "/v1/cluster/replicas", { body, headers: json }),
      202,
    );
    await eventually("the reason is reported", hangTimeoutMs, async () => {
      const { reconfiguration } = bodyOf<{ reconfiguration: { detail: string } | null }>(
        await cluster.api(1).request("GET", "/v1/cluster"),
        200,
      );
      return /dc-3b.*belonged to replica 3/.test(reconfiguration?.detail ?? "");
    });
    const removed = promisify(execFile)(process.execPath, [
      launcher,
      "members",
      "remove",
      "dc-3b",
      "--api",
      cluster.api(1).url,
    ]);
    await assert.rejects(removed, {
      code: 2,
      stderr: /dc-3b is still being added, .*belonged to replica 3.*epoxy members cancel/,
    });
    assert.deepEqual(
      (await view(1)).replicas.filter(({ status }) => status === "active").map(({ id }) => id),
      [1, 2, 4],
    );
    bodyOf(await cluster.api(2).put("still", "serving"), 200);
  });

  test("the coordinator's own datacenter is removed, and a client there sees the change complete", async () => {
    const args = ["members", "remove", "1", "--wait", "--json", "--api", cluster.api(1).url];
    const { stdout } = await promisify(execFile)(process.execPath, [launcher, ...args]);
    const [, end] = stdout.trimEnd().split("\n");
    const { replica, replicas } = JSON.parse(end as string) as ClusterBody;
    assert.equal(replica.status, "removed");
    assert.ok(!replicas.some(({ id }) => id === 1));
  });

  test("one of the last two moves before the cluster knows, and announces its new address itself", async () => {
    // The one that could not be added is still wanted.
    await members(cluster.api(2).url, "cancel", "--wait");
    const old = fourth as TestDatacenter;
    old.signal("SIGKILL");
    fourth = await startDatacenter(cluster, "dc-4", { redis: old.redis });
    await eventually(
      "dc-2 does not reach it",
      hangTimeoutMs,
      async () => !(await cluster.api(2).isReady()),
    );
    await members(fourth.apiUrl, "takeover", "--wait");
    await edit(fourth.apiUrl, [
      [old.apiUrl, fourth.apiUrl],
      [old.peerUrl, fourth.peerUrl],
    ]);
    await untilServing(cluster.api(2), fourth.api);
    bodyOf(await cluster.api(2).put("moved", "yes"), 200);
    assert.equal(await fourth.api.value("moved"), "yes");
  });
});
