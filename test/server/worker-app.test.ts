/** A worker's health and metrics, if it is configured to listen. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { addWorkerGauges, createMetrics } from "../../server/telemetry/metrics.ts";
import { buildWorkerApp } from "../../server/worker-app.ts";
import { fakeDeps, fakeReport } from "./fake-replica.ts";

test("metrics are the registry's, plus the worker's own", async (t) => {
  const { meter, registry } = createMetrics(() => fakeReport());
  let isReachable = true;
  addWorkerGauges(registry, () => isReachable);
  const app = buildWorkerApp(fakeDeps({ metrics: registry }));
  t.after(() => app.close());
  meter.count("epoxy_contradictions_total");
  const first = (await app.inject({ url: "/metrics" })).body;
  assert.match(first, /^epoxy_contradictions_total 1$/m);
  assert.match(first, /^epoxy_temporal_reachable 1$/m);
  isReachable = false;
  assert.match((await app.inject({ url: "/metrics" })).body, /^epoxy_temporal_reachable 0$/m);
});

test("health is open, metrics need a token of scope read where there are tokens, and there is nothing else", async (t) => {
  const token = "r".repeat(16);
  const app = buildWorkerApp(
    fakeDeps({
      tokens: [{ scope: "read", token: new Secret(token) }],
      readyProblems: () => [{ code: "temporalUnreachable", message: "Temporal cannot be reached" }],
    }),
  );
  t.after(() => app.close());
  const send = async (url: string, headers = {}) => {
    const { statusCode, body } = await app.inject({ url, headers });
    return [statusCode, /"code":"(\w+)"/.exec(body)?.[1]];
  };
  assert.deepEqual(await send("/healthz"), [200, undefined]);
  assert.deepEqual(await send("/readyz"), [503, "notReady"]);
  assert.deepEqual(await send("/metrics"), [401, "unauthenticated"]);
  assert.deepEqual(await send("/metrics", { authorization: `Bearer ${token}` }), [200, undefined]);
  assert.deepEqual(await send("/v1/cluster"), [404, "notFound"]);
});
