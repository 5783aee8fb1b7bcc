/** A Redis that cannot keep a promise is not voted on: the server says so in one line. */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { queryRedis } from "../../../store/redis/probe.ts";
import { bodyOf, type ErrorResponse } from "../../support/api.ts";
import { spawnLoneServer } from "../../support/datacenter.ts";
import { freePort } from "../../support/ports.ts";
import { startRedis } from "../../support/redis.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { cluster, second } from "./cluster.ts";
import { fourth } from "./takeover.ts";

async function startServer(t: TestContext, redisUrl: string, ...more: string[]) {
  const server = await spawnLoneServer(t, ["--name", "dc-1", "--redis", redisUrl, ...more]);
  return {
    ...server,
    said: () => server.output.stderr,
    /** Its output for the user who started it; the rest is log. */
    lines: () => linesOf(server.output.stderr, /^epoxy:/),
  };
}

function linesOf(text: string, wanted: RegExp): string[] {
  return text.split("\n").filter((line) => wanted.test(line));
}

describe("an unusable Redis", () => {
  test("a server logs once that Redis is not durable, and refuses proposals until it is", async (t) => {
    const redis = await startRedis({ args: ["--appendonly", "no"] });
    t.after(() => redis.stop());
    const server = await startServer(t, redis.url, "--bootstrap");
    await eventually(
      "it responds",
      hangTimeoutMs,
      async () => (await server.api.request("GET", "/healthz")).status === 200,
    );
    const reported = linesOf(server.said(), /does not vote/);
    assert.equal(reported.length, 1, server.said());
    assert.match(reported[0] ?? "", /appendonly is 'no'.*CONFIG SET appendonly yes/);
    const ready = await server.api.request("GET", "/readyz");
    assert.equal(ready.status, 503);
    assert.match(ready.text, /appendonly/);
    assert.equal(bodyOf<ErrorResponse>(await server.api.put("a", "b"), 503).error.code, "notReady");

    // Fixed, but full: reads go on.
    await queryRedis(redis.url, [
      ["CONFIG", "SET", "appendonly", "yes"],
      ["CONFIG", "SET", "maxmemory", "1"],
    ]);
    const isFull = async () =>
      /is at its maxmemory/.test((await server.api.request("GET", "/readyz")).text);
    await eventually(
      "it is full",
      hangTimeoutMs,
      async () => (await isFull()) && (await server.api.get("a")).status === 404,
    );
    assert.equal(
      bodyOf<ErrorResponse>(await server.api.put("a", "b"), 507).error.code,
      "storageFull",
    );
    assert.match((await server.api.request("GET", "/metrics")).text, /^epoxy_ready 0$/m);
    await queryRedis(redis.url, [["CONFIG", "SET", "maxmemory", "0"]]);
    await eventually("it is ready", hangTimeoutMs, () => server.api.isReady());
    bodyOf(await server.api.put("a", "b"), 200);
  });

  test("a server exits with code 1 and one line if Redis is unreachable", async (t) => {
    const server = await startServer(t, `redis://127.0.0.1:${await freePort()}`, "--bootstrap");
    assert.equal(await server.exited, 1);
    assert.equal(server.lines().length, 1, server.said());
    assert.match(server.lines()[0] ?? "", /Redis at redis:\/\/127\.0\.0\.1:\d+ cannot be reached/);
  });
});

describe("in a cluster of three", () => {
  const redisOf = (datacenter: number) => cluster.view.datacenters[datacenter - 1]?.redis ?? "";

  test("a server exits with code 1 and one line on the data of another cluster or datacenter", async (t) => {
    for (const more of [
      ["--cluster", "other"],
      ["--cluster", "other", "--bootstrap"],
      ["--name", "dc-3"],
    ]) {
      const server = await startServer(t, redisOf(2), ...more);
      assert.equal(await server.exited, 1);
      assert.match(server.lines().join("\n"), /^epoxy: this Redis holds replica 2.*$/);
    }
    assert.equal(await second(3).isReady(), true);
  });

  test("a server with the default name serves its store's datacenter, and logs that datacenter's name", async (t) => {
    const server = await startServer(t, redisOf(2));
    await eventually("it serves", hangTimeoutMs, () => server.api.isReady());
    const { replica } = bodyOf<{ replica: { id: number } }>(
      await server.api.request("GET", "/v1/cluster"),
      200,
    );
    assert.equal(replica.id, 2);
    await eventually("it says so", hangTimeoutMs, async () =>
      server.said().includes('datacenter \\"dc-2\\"; the settings call it'),
    );
  });

  test("during a Redis outage, dc-2 logs one line and stays up, and the others serve", async () => {
    // The whole datacenter was paused earlier, and may have logged this then.
    const lines = () => linesOf(cluster.log("dc-2-server-2", 1_000), /does not vote/);
    const before = lines().length;
    cluster.signal("SIGKILL", 2, "redis");
    await eventually(
      "dc-2 is not ready",
      hangTimeoutMs,
      async () => (await second(2).request("GET", "/readyz")).status === 503,
    );
    assert.match((await second(2).request("GET", "/readyz")).text, /Redis cannot be reached/);
    // Logging is asynchronous, so the line may come after the responses.
    await eventually("its server says so", hangTimeoutMs, () => lines().length > before);
    const reported = lines().slice(before);
    assert.equal(reported.length, 1, reported.join("\n"));
    assert.equal(
      bodyOf<ErrorResponse>(await second(2).put("no Redis", "x"), 503).error.code,
      "notReady",
    );
    bodyOf(await second(3).put("beside", "yes"), 200);
    assert.equal(await fourth.api.value("no Redis"), null);
    assert.equal(cluster.pids(2, "server").length, 1);
  });
});
