/** The store's password and Temporal's API key change while their connections are in use. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import pg from "pg";
import { temporalSettings } from "../../server/components.ts";
import { openStore } from "../../server/store/open.ts";
import { openClient } from "../../server/temporal/connection.ts";
import { startWorker } from "../../server/temporal/worker.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { runCli } from "../cli/api-stub.ts";
import { increment } from "../proposals/store-harness.ts";
import { startPostgres } from "../support/postgres.ts";
import { sql } from "../support/postgres-admin.ts";
import { startRedis } from "../support/redis.ts";
import { followVolume, secretVolume } from "../support/secret-volume.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { fakeReplica, silentLog as log } from "./fake-replica.ts";

const first = "first/?#%@ password";
const second = "second/?#%@ password";

/**
 * @param setPassword changes the password in the database, and closes the connections of Epoxy's
 *   user
 */
async function rotate(
  t: TestContext,
  url: string,
  setPassword: (password: string) => Promise<unknown>,
): Promise<void> {
  await setPassword(first);
  const { settings, live, reload } = followVolume(t, {
    EPOXY_STORE_FILE: url,
    EPOXY_STORE_PASSWORD_FILE: `${first}\n`,
  });
  const timeouts = { connectMs: hangTimeoutMs, commandTimeoutMs: hangTimeoutMs };
  const store = await openStore({
    url: settings.storeUrl,
    currentUrl: live.storeUrl.now,
    processId: "test",
    log,
    ...timeouts,
  });
  try {
    await store.transact(increment("n"));
    await setPassword(second);
    await eventually(
      "the old password is refused",
      hangTimeoutMs,
      () => !store.reachable() && store.whyUnusable().includes("refuses the user or password"),
    );
    assert.deepEqual(await reload({ EPOXY_STORE_PASSWORD_FILE: `${second}\n` }), []);
    await eventually("the store has reconnected", hangTimeoutMs, store.reachable);
    await store.transact(increment("n"));
    assert.equal((await store.read("value", ["n"]))[0]?.version, 2);
  } finally {
    await store.close();
  }
  const { places } = await servedCluster(t);
  const files = secretVolume(t, {
    EPOXY_STORE_FILE: url,
    EPOXY_STORE_PASSWORD_FILE: second,
  }).environment;
  const env = { ...files, EPOXY_STORE: "", EPOXY_TOKEN: adminToken };
  await eventually("doctor logs in with the same files", hangTimeoutMs, async () =>
    (await runCli(["doctor", "--api", places[0].apiUrl], { env })).stdout.includes(
      "keeps what it acknowledges",
    ),
  );
}

test("Redis gets the new password at the next connection", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  await rotate(t, redis.url.replace("//", "//epoxy@"), (password) => {
    const setUser = ["ACL", "SETUSER", "epoxy", "on", "resetpass", `>${password}`, "~*", "+@all"];
    return queryRedis(redis.url, [setUser, ["CLIENT", "KILL", "USER", "epoxy"]], hangTimeoutMs);
  });
});

test("PostgreSQL gets the new password at the next connection", async (t) => {
  const postgres = await startPostgres();
  t.after(() => postgres.stop());
  await rotate(t, Object.assign(new URL(postgres.url), { password: "" }).href, async (password) => {
    await sql(postgres.adminUrl, `ALTER ROLE epoxy PASSWORD ${pg.escapeLiteral(password)}`);
    await sql(
      postgres.adminUrl,
      "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'epoxy'",
    );
  });
});

test("the server's client and the worker send Temporal's new API key", async (t) => {
  // Temporal's dev server checks no key. This one records it, and responds to every call with an
  // empty message.
  const seen = new Set<string>();
  const temporal = createServer().on("stream", (stream, headers) => {
    seen.add(`${headers[":path"]?.split("/").at(-1)} ${headers.authorization}`);
    stream.on("error", () => undefined).resume();
    stream.respond(
      { ":status": 200, "content-type": "application/grpc" },
      { waitForTrailers: true },
    );
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    // Keeps the worker's polls from spinning.
    setTimeout(() => stream.destroyed || stream.end(Buffer.alloc(5)), 50);
  });
  temporal.on("session", (session) => session.unref());
  await once(temporal.listen(0, "127.0.0.1").unref(), "listening");
  // An API key turns TLS on by default.
  process.env["TEMPORAL_TLS"] = "false";
  const address = `127.0.0.1:${(temporal.address() as AddressInfo).port}`;
  const { settings, live, reload } = followVolume(
    t,
    { TEMPORAL_API_KEY_FILE: "first\n" },
    { EPOXY_TEMPORAL: address },
  );
  const current = temporalSettings(settings, live);
  const { client, close } = openClient(current, log);
  const stop = new AbortController();
  const worker = startWorker({
    settings: current,
    replica: fakeReplica(),
    log,
    signal: stop.signal,
    shutdownGraceMs: hangTimeoutMs,
  });
  t.after(async () => {
    stop.abort();
    await Promise.all([worker, close()]);
    temporal.close();
  });
  for (const key of ["first", "second"]) {
    assert.deepEqual(await reload({ TEMPORAL_API_KEY_FILE: `${key}\n` }), []);
    await eventually(`every connection sends the ${key} key`, hangTimeoutMs, async () => {
      await client.workflowService.getClusterInfo({});
      return ["GetClusterInfo", "PollActivityTaskQueue", "DescribeNamespace"].every((call) =>
        seen.has(`${call} Bearer ${key}`),
      );
    });
  }
});
