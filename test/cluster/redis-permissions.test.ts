/** A datacenter whose Redis ACL lacks a rule does not vote, until the documented step adds it. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { asEpoxyUser, redisPasswords } from "../../cli/dev/redis-files.ts";
import { cacheBin, onPath } from "../../scripts/tools.mjs";
import { queryRedis } from "../../store/redis/probe.ts";
import { runCli } from "../cli/api-stub.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { blocksOf } from "../support/doc-blocks.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

const OLD_KEY_RULES = ["resetkeys", "~i:*", "~x:*", "~v:*", "~r:*", "~b:*", "~m:*", "~s:*", "~p:*"];
const json = { "content-type": "application/json" };

describe("a Redis ACL without the lease prefix", () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await startCluster({ datacenters: 3 });
  });
  after(() => cluster?.end());

  const viewOf = (datacenter: number) =>
    cluster.view.datacenters[datacenter - 1] ?? assert.fail(`no datacenter ${datacenter}`);
  const redis = async (datacenter: number, ...command: string[]) =>
    (await queryRedis(viewOf(datacenter).redis, [command], hangTimeoutMs))[0];
  const grant = (datacenter: number) =>
    cluster.api(datacenter).request("POST", "/v1/leases", {
      headers: json,
      body: JSON.stringify({ ttlMs: 600_000 }),
    });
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

  test("a server starts, does not vote, and says what to add", async () => {
    await redis(2, "ACL", "SETUSER", "epoxy", ...OLD_KEY_RULES);
    await redis(2, "ACL", "SAVE");
    cluster.signal("SIGKILL", 2, "server");
    await eventually("it has restarted", hangTimeoutMs, async () => cluster.restarted.length > 0);
    await untilLogged(2, /does not vote: The Redis user epoxy lacks ~l:\*/);
    await eventually("/readyz says so", hangTimeoutMs, () =>
      cluster
        .api(2)
        .request("GET", "/readyz")
        .then(
          ({ status, text }) => status === 503 && text.includes("'ACL SETUSER epoxy ~l:*'"),
          () => false,
        ),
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
    assert.match(stdout, /^BAD\tdatacenter 2 \(dc-2\).*The Redis user epoxy lacks ~l:\*/m);
    assert.match(stdout, /^BAD\tRedis\tThe Redis user epoxy lacks ~l:\*/m);
    assert.match(stdout, /run 'ACL SETUSER epoxy ~l:\*', then 'ACL SAVE'/);
  });

  test("the other datacenters grant leases", () => untilGranted(1));

  test("the step of the guide restores the vote without a restart, and is saved", async () => {
    const [step, ...more] = blocksOf("docs/operating/stores.md").filter(({ text }) =>
      text.includes("ACL SETUSER epoxy"),
    );
    assert.ok(step !== undefined && more.length === 0);
    const cli = onPath("valkey-cli") ?? onPath("redis-cli") ?? onPath("valkey-cli", cacheBin());
    const atDevPort = `redis-cli() { command "${cli}" -p ${new URL(viewOf(2).redis).port} "$@"; }`;
    execFileSync("bash", ["-euc", `${atDevPort}\n${step.text}`], {
      env: { ...process.env, OPERATOR_PASSWORD: redisPasswords.operator },
    });
    await untilGranted(2);
    await eventually("it is ready", hangTimeoutMs, () => cluster.api(2).isReady());
    assert.match(
      readFileSync(join(cluster.folder, "dc-2", "users.acl"), "utf8"),
      /^user epoxy .*~l:\*/m,
    );
    assert.equal(cluster.restarted.length, 1);
  });
});
