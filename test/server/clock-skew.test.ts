/**
 * What `/readyz` and the metrics report about wrong clocks. test/cluster/advisories.test.ts has the
 * case with a peer secret.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const HOUR_MS = 3_600_000;

async function start(t: TestContext) {
  const offsetsMs = new Map<number, number>();
  const wallMs = (id: number) => virtualClock.wallMs() + (offsetsMs.get(id) ?? 0);
  const { cluster, servers } = await virtualDatacenters(t, {}, undefined, { wallMs });
  const registries = [1, 2, 3].map(
    (id) => createMetrics(() => cluster.replica(id).report()).registry,
  );
  const setClock = (id: number, offsetMs: number) => {
    offsetsMs.set(id, offsetMs);
    return virtualClock.sleep(2_000);
  };
  /** The status of `/readyz`, the gauge in whole seconds, and each advisory without its remedy. */
  const reportOf = async (id: number) => {
    const response = await servers[id - 1].app.inject("/readyz");
    const { advisories = [], warnings } = response.json();
    assert.equal(warnings, undefined, "released commands fail on these");
    const [skew] = (await registries[id - 1].getSingleMetric("epoxy_clock_skew_seconds").get())
      .values;
    return [
      response.statusCode,
      skew && Math.round(skew.value),
      ...advisories.map(({ message }) => message.split(":")[0]),
    ];
  };
  return { cluster, setClock, reportOf };
}

test("one wrong clock of three is reported until it is corrected, and the gauge singles it out", async (t) => {
  const { setClock, reportOf } = await start(t);
  await setClock(3, -HOUR_MS);
  assert.deepEqual(await reportOf(1), [200, 0, "Its clock is 3600 s ahead of datacenter 3"]);
  assert.deepEqual(await reportOf(3), [
    200,
    3600,
    "Its clock is 3600 s behind datacenter 1 and 3600 s behind datacenter 2",
  ]);
  await setClock(3, 9_000);
  assert.deepEqual(await reportOf(1), [200, 0]);
  assert.deepEqual(await reportOf(3), [200, 9]);
});

test("with two voters up, both report the skew and stay ready, and the clock of a stopped peer is forgotten", async (t) => {
  const { cluster, setClock, reportOf } = await start(t);
  await setClock(3, HOUR_MS);
  await cluster.process(2).kill();
  await virtualClock.sleep(15_000);
  assert.deepEqual(await reportOf(1), [200, 3600, "Its clock is 3600 s behind datacenter 3"]);
  assert.deepEqual(await reportOf(3), [200, 3600, "Its clock is 3600 s ahead of datacenter 1"]);
  await cluster.process(3).kill();
  await virtualClock.sleep(15_000);
  assert.deepEqual(await reportOf(1), [503, undefined]);
});

test("a link that is slow in one direction does not look like skew", async (t) => {
  const { cluster, reportOf } = await start(t);
  cluster.intercept(() => 1_400);
  await virtualClock.sleep(15_000);
  assert.deepEqual((await reportOf(1)).slice(1), [0]);
});
