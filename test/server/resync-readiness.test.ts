/** What `/readyz` says around a resync. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const CHART_PROBE = "/readyz?exclude=joining&tolerate=storeFull";

async function thirdLeftBehind(t: TestContext, role = "voter") {
  const limits = {
    logBytesMax: 50_000,
    logLagMs: 1_000,
    keepDecidedMs: 1_000,
    leftBehindMs: 5_000,
  };
  const { cluster, servers } = await virtualDatacenters(t, {}, undefined, { limits });
  if (role === "learner") await cluster.replica(1).changeVoters([1, 2], { timeoutMs: 30_000 });
  await virtualClock.sleep(1_000);
  cluster.isolate(3);
  for (let i = 0; i < 3; i++) await cluster.propose(1, set("k", "x".repeat(20_000)));
  await virtualClock.sleep(6_000);
  return {
    cluster,
    probe: async (at: number) => (await servers[at - 1].app.inject(CHART_PROBE)).json(),
  };
}

for (const role of ["voter", "learner"]) {
  test(`a ${role} fails the chart's probe while it resyncs`, async (t) => {
    const { cluster, probe } = await thirdLeftBehind(t, role);
    cluster.intercept(({ request }) => (request.kind === "snapshotPage" ? 1_000 : "deliver"));
    cluster.heal();
    await until("3 resyncs", () => cluster.replica(3).report().epoch === 0);
    await virtualClock.sleep(100);
    assert.match((await probe(3)).reasons[0], /has discarded its data/);
    await until("3 passes", async () => (await probe(3)).ready);
    assert.equal((await cluster.local(3, "k")).length, 20_000);
  });
}

test("a survivor whose only peer was left behind has no quorum, and its leases do not age", async (t) => {
  const { cluster, probe } = await thirdLeftBehind(t);
  const { lease } = await cluster
    .replica(2)
    .grantLease({ ttlMs: 10_000, idempotencyKey: null, timeoutMs: 5_000 });
  await cluster.process(1).kill();
  cluster.heal();
  await virtualClock.sleep(4_500);
  assert.deepEqual((await probe(2)).reasons, [
    "only 2 of 3 voters can be reached, and 1 of them must catch up or resync before voting",
  ]);
  assert.equal(await codeOf(cluster.propose(2, set("k", "1"))), "noQuorum");
  assert.ok((await cluster.replica(2).lease(lease)).leftMs > 9_000);
  await until("2 is ready", async () => (await probe(2)).ready);
  await cluster.propose(2, set("k", "1"), 2_000);
});
