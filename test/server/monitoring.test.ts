/** What Prometheus may read, and that it sees what `epoxy doctor` sees. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { assemble, close } from "../../server/components.ts";
import { exportAdvisories, exportServerMetrics } from "../../server/process-metrics.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { buildWorkerApp } from "../../server/worker-app.ts";
import { runCli } from "../cli/api-stub.ts";
import { startRedis } from "../support/redis.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";
import { fakeApp, fakeDeps } from "./fake-replica.ts";

test("the metrics token scrapes a server and a worker, and reads no data", async (t) => {
  const [metrics, all, dot] = ["metrics", "all", "dot"].map((name) => `the-token-named-${name}`);
  const { tokens } = loadSettings({
    flags: { config: "c.json" },
    environment: { EPOXY_METRICS_TOKEN: metrics, EPOXY_READ_TOKEN: all },
    readFile: () =>
      Buffer.from(JSON.stringify({ tokens: [{ scope: "write", token: dot, prefix: "." }] })),
  });
  const [server, worker] = [fakeApp({ tokens }).app, buildWorkerApp(fakeDeps({ tokens }))];
  t.after(() => Promise.all([server.close(), worker.close()]));
  const statusOf = async (app, url, token) =>
    (await app.inject({ url, headers: { authorization: `Bearer ${token}` } })).statusCode;
  for (const app of [server, worker])
    for (const [token, status] of [
      [metrics, 200],
      [all, 200],
      [dot, 403],
      ["unknown", 401],
    ])
      assert.equal(await statusOf(app, "/metrics", token), status, token);
  for (const url of ["/v1/kv/a", "/v1/kv", "/v1/watch", "/v1/deletions?prefix=a", "/v1/backup"])
    assert.equal(await statusOf(server, url, metrics), 403, url);
});

test("the metrics have each advisory, a refused reload, and the maximum age in use", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const config = join(folder, "epoxy.json");
  writeFileSync(config, '{"changesAgeMaxMs":86400000}');
  const environment = { EPOXY_REDIS: redis.url, EPOXY_LOG_LEVEL: "silent" };
  const load = () => loadSettings({ flags: { config }, environment });
  const components = await assemble(load(), "server", load);
  const stop = new AbortController();
  try {
    exportServerMetrics(components, stop.signal);
    const unavailable = { code: "jwksUnavailable", message: "" };
    exportAdvisories(components, { keyAdvisories: () => [unavailable, unavailable] });
    const lines = async () =>
      (await components.metrics.registry.metrics()).match(/^epoxy_(advisories|changes_age).*/gm);
    const usual = [
      "epoxy_changes_age_max_seconds 86400",
      'epoxy_advisories{code="jwksUnavailable"} 1',
    ];
    assert.deepEqual(await lines(), usual);
    writeFileSync(config, "{");
    await until("the reload is refused", async () => (await lines()).length === 3);
    assert.equal((await lines())[2], 'epoxy_advisories{code="reloadRefused"} 1');
    // This setting takes effect only after a restart.
    writeFileSync(config, '{"changesAgeMaxMs":172800000}');
    await until("the reload is accepted", async () => (await lines()).length === 2);
    assert.deepEqual(await lines(), usual);
  } finally {
    stop.abort();
    await close(components);
  }
});

test("epoxy status works with a token that has a prefix", async (t) => {
  const team = "the-token-of-one-team";
  const { places } = await servedCluster(t, {
    tokens: [
      { scope: "admin", token: new Secret(adminToken) },
      { scope: "write", token: new Secret(team), prefix: "app/" },
    ],
  });
  const status = (token) =>
    runCli(["--api", places[0].apiUrl, "status", "--check"], { env: { EPOXY_TOKEN: token } });
  const { code, stdout, stderr } = await status(team);
  assert.deepEqual([code, stdout], [0, (await status(adminToken)).stdout], stderr);
});
