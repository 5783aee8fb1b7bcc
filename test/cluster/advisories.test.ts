/**
 * Advisories of real servers with a peer secret, in `/readyz`, the metrics, the log and the
 * commands.
 */
import assert from "node:assert/strict";
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { runCli } from "../cli/api-stub.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { deleteAtExit } from "../support/leftovers.ts";
import { blockAofRewrites } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

describe("advisories", () => {
  const clocks = mkdtempSync(join(tmpdir(), "epoxy-clocks-"));
  deleteAtExit(clocks);
  let cluster: TestCluster;
  before(async () => {
    // `epoxy dev` removes secrets from the environment of its processes.
    const setSecret = `data:text/javascript,process.env.EPOXY_PEER_SECRET='${"s".repeat(32)}'`;
    const NODE_OPTIONS = `--import ${setSecret} --import ${new URL("../faults/torture/failpoints/clock.mjs", import.meta.url)}`;
    cluster = await startCluster({ env: { NODE_OPTIONS, EPOXY_TEST_FAILPOINTS: clocks } });
  });
  after(() => cluster?.end());

  const untilResponse = (datacenter: number, path: string, status: number, pattern: RegExp) =>
    eventually(
      `${path} of dc-${datacenter} returns ${status} with ${pattern}`,
      hangTimeoutMs,
      async () => {
        const response = await cluster.api(datacenter).request("GET", path);
        return response.status === status && pattern.test(response.text);
      },
    );
  const run = (...args: string[]) => runCli([...args, "--api", cluster.view.datacenters[0].api]);

  test("a failed AOF rewrite is reported, and the datacenter stays ready", async () => {
    const { call } = inspectRedis(cluster.view.datacenters[1].redis, hangTimeoutMs);
    blockAofRewrites((await call("CONFIG", "GET", "dir"))[1]);
    await assert.rejects(call("BGREWRITEAOF"));
    await untilResponse(2, "/readyz", 200, /"advisories":\[\{"code":"aofRewriteFailed"/);
    await untilResponse(1, "/console/overview", 200, /aofRewriteFailed/);
    await untilResponse(
      2,
      "/metrics",
      200,
      /^epoxy_change_stream_bytes \d.*^epoxy_redis_aof_bytes [1-9].*^epoxy_redis_aof_rewrite_failures 1$/ms,
    );
    assert.match(
      (await run("doctor")).stdout,
      /^warn\tdatacenter 2 \(dc-2\) Redis\tThe last rewrite/m,
    );
    assert.equal(cluster.log("dc-2-server", 1_000).match(/The last rewrite/g)?.length, 1);
  });

  test("a wrong clock is reported by datacenters that reject each other's messages, also with only two of them up", async () => {
    const setClock = (offsetMs: number) =>
      writeFileSync(join(clocks, "dc-3.clock"), JSON.stringify({ offsetMs }));
    const aboutAnHour = /^epoxy_clock_skew_seconds 3[56]\d\d/m;
    setClock(3_600_000);
    // Open streams would work for another minute. A new process has only refusals to learn the time
    // from.
    cluster.signal("SIGKILL", 3, "server");
    await untilResponse(
      3,
      "/readyz",
      503,
      /Its clock is \d+ s ahead of datacenter 1 and \d+ s ahead of datacenter 2:/,
    );
    await untilResponse(3, "/metrics", 200, aboutAnHour);
    await untilResponse(
      3,
      "/metrics",
      200,
      /^epoxy_peer_refused_total\{reason="unauthenticated"\}/m,
    );
    await untilResponse(1, "/readyz", 200, /Its clock is \d+ s behind datacenter 3:/);
    await untilResponse(1, "/metrics", 200, /^epoxy_clock_skew_seconds 0/m);
    assert.match((await run("status")).stderr, /^dc-3: Its clock is/m);

    cluster.pause(2, "server");
    await untilResponse(1, "/metrics", 200, aboutAnHour);
    await untilResponse(1, "/readyz", 503, /clockSkew/);
    cluster.resume(2, "server");
    setClock(0);
    for (const datacenter of [1, 3])
      await untilResponse(datacenter, "/readyz", 200, /^(?!.*clockSkew)/);
  });
});
