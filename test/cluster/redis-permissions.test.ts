/**
 * A cluster whose Redis ACL was installed before leases existed: what it serves, what it refuses,
 * and the documented upgrade step.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { asEpoxyUser, redisPasswords } from "../../cli/dev/redis-files.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { queryRedis } from "../../proposals/store/redis/probe.ts";
import { cacheBin, onPath } from "../../scripts/tools.mjs";
import { runCli } from "../cli/api-stub.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

const OLD_KEY_RULES = ["resetkeys", "~i:*", "~x:*", "~v:*", "~r:*", "~b:*", "~m:*", "~s:*", "~p:*"];
const json = { "content-type": "application/json" };

describe("a Redis ACL without the lease prefix", () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await startCluster({ datacenters: 2 });
  });
  after(() => cluster?.end());

  const viewOf = (datacenter: number) =>
    cluster.view.datacenters[datacenter - 1] ?? assert.fail(`no datacenter ${datacenter}`);
  const redis = async (datacenter: number, ...command: string[]) =>
    (await queryRedis(viewOf(datacenter).redis, [command], hangTimeoutMs))[0];
  const post = (datacenter: number, path: string, body: object) =>
    cluster.api(datacenter).request("POST", path, { headers: json, body: JSON.stringify(body) });
  const grant = (datacenter: number) => post(datacenter, "/v1/leases", { ttlMs: 600_000 });
  const untilLogged = (datacenter: number, pattern: RegExp) =>
    eventually(`${pattern} is logged`, hangTimeoutMs, async () =>
      pattern.test(cluster.log(`dc-${datacenter}-server`, 1_000)),
    );
  const untilGranted = (datacenter: number) =>
    eventually(
      "a lease is granted",
      hangTimeoutMs,
      async () => (await grant(datacenter)).status === 200,
    );

  test("servers and workers connect as the shipped user, and Redis refuses none of their commands", async () => {
    const clients = `${await redis(1, "CLIENT", "LIST")}`
      .split("\n")
      .filter((line) => line.includes("user=epoxy"));
    assert.equal(clients.length, 2);
    assert.deepEqual(await redis(1, "ACL", "LOG"), []);
  });

  test("a server starts with a warning, is ready, and serves keys", async () => {
    await redis(2, "ACL", "SETUSER", "epoxy", ...OLD_KEY_RULES);
    await redis(2, "ACL", "SAVE");
    cluster.signal("SIGKILL", 2, "server");
    await eventually(
      "it has restarted",
      hangTimeoutMs,
      async () => cluster.restarted.length > 0 && (await cluster.api(2).isReady()),
    );
    await untilLogged(2, /The Redis user epoxy lacks ~l:\*.*'ACL SETUSER epoxy ~l:\*'/);
    assert.match(
      (await cluster.api(2).request("GET", "/readyz")).text,
      /"ready":true.*"warnings":\["The Redis user epoxy lacks ~l:\*/,
    );
    await eventually(
      "a key is written",
      hangTimeoutMs,
      async () =>
        (await cluster.api(2).request("PUT", "/v1/kv/plain", { body: "1" })).status === 200,
    );
  });

  test("doctor names the permission and the command, from another datacenter and from the Redis URL", async () => {
    const { stdout } = await runCli([
      "doctor",
      "--api",
      viewOf(1).api,
      "--redis",
      asEpoxyUser(viewOf(2).redis),
    ]);
    assert.match(stdout, /^BAD\tdatacenter 2 \(dc-2\) Redis\tThe Redis user epoxy lacks ~l:\*/m);
    assert.match(stdout, /^BAD\tRedis\tThe Redis user epoxy lacks ~l:\*/m);
    assert.match(stdout, /run 'ACL SETUSER epoxy ~l:\*', then 'ACL SAVE'/);
    const status = await runCli(["status", "--check", "--api", viewOf(1).api]);
    assert.deepEqual(
      [status.code, /dc-2.* an incomplete Redis ACL/.test(status.stdout)],
      [3, true],
      status.stdout,
    );
  });

  test("lease requests are refused before they are proposed, also at a datacenter whose own ACL is current", async (t) => {
    await untilLogged(1, /new leases are refused\. Datacenter 2 \(dc-2\)/);
    const lease =
      `${JSON.parse((await cluster.api(1).request("GET", "/v1/cluster")).text).clusterId}`
        .slice(0, 8)
        .padEnd(32, "0");
    const set = { kind: "set", key: "plain", value: "2", lease };
    for (const datacenter of [1, 2]) {
      const api = cluster.api(datacenter);
      for (const response of [
        await grant(datacenter),
        await api.request("POST", `/v1/leases/${lease}/renew`),
        await api.request("DELETE", `/v1/leases/${lease}`),
        await api.request("PUT", "/v1/kv/plain", { body: "2", headers: { "epoxy-lease": lease } }),
        await post(datacenter, "/v1/proposals", { commands: [set] }),
      ]) {
        assert.equal(response.status, 503, response.text);
        assert.match(response.text, /'ACL SETUSER epoxy ~l:\*'.*Nothing was proposed/);
      }
      assert.equal((await api.request("GET", "/v1/kv/plain")).text, "1");
    }
    const client = createClient({ endpoints: [viewOf(2).api] });
    t.after(() => client.close());
    await assert.rejects(client.lease(), NothingHappened);
    assert.deepEqual(await redis(2, "ACL", "LOG"), [], "no lease record was read or written");
  });

  test("the upgrade step of the guide enables leases without a restart, and is saved", async () => {
    const [step, ...more] = blocksOf("docs/compatibility.md").filter(({ text }) =>
      text.includes("ACL SETUSER epoxy"),
    );
    assert.ok(step !== undefined && more.length === 0);
    const cli = onPath("valkey-cli") ?? onPath("redis-cli") ?? onPath("valkey-cli", cacheBin());
    const atDevPort = `redis-cli() { command "${cli}" -p ${new URL(viewOf(2).redis).port} "$@"; }`;
    execFileSync("bash", ["-euc", `${atDevPort}\n${step.text}`], {
      env: { ...process.env, OPERATOR_PASSWORD: redisPasswords.operator },
    });
    await untilGranted(2);
    await untilGranted(1);
    assert.doesNotMatch((await cluster.api(2).request("GET", "/readyz")).text, /warnings/);
    assert.match(
      readFileSync(join(cluster.folder, "dc-2", "users.acl"), "utf8"),
      /^user epoxy .*~l:\*/m,
    );
    assert.equal(cluster.restarted.length, 1);
  });

  test("a default user that would lose leases at a restart refuses new ones, and holders renew theirs elsewhere", async () => {
    const { id } = JSON.parse((await grant(1)).text) as { readonly id: string };
    await redis(2, "ACL", "SETUSER", "default", ...OLD_KEY_RULES);
    for (const datacenter of [1, 2]) {
      await untilLogged(datacenter, /The default Redis user may not write l:\*/);
      assert.match(
        (await grant(datacenter)).text,
        /'ACL SETUSER default ~\* &\* \+@all'.*Nothing was proposed/,
      );
      assert.ok(await cluster.api(datacenter).isReady());
    }
    assert.equal((await cluster.api(1).request("POST", `/v1/leases/${id}/renew`)).status, 200);
    assert.equal((await cluster.api(1).request("DELETE", `/v1/leases/${id}`)).status, 200);
  });
});
