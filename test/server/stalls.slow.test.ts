/**
 * A replica whose Redis refuses to execute one instance stays ready. Metrics, `epoxy doctor` and
 * `epoxy status` must show the stall.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import type { ReplicaReport } from "../../proposals/api.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { runCli } from "../cli/api-stub.ts";
import { freePort } from "../support/ports.ts";
import { startShippedRedis } from "../support/redis.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { fakeApp, silentLog } from "./fake-replica.ts";

test("a committed instance that Redis refuses to execute, and the frozen epoch behind it, show until the cause is corrected", async (t) => {
  const redis = await startShippedRedis();
  t.after(() => redis.stop());
  const store = await openRedisStore({
    url: asEpoxyUser(redis.url),
    processId: "test",
    log: silentLog,
  });
  let aheadMs = 0;
  const clock = { ...steadyClock, monotonicMs: () => steadyClock.monotonicMs() + aheadMs };
  const cluster = await createMemoryCluster({ datacenters: 3, clock });
  t.after(() => cluster.stop().then(() => store.close()));
  await cluster.process(3).stop();
  const real = (await cluster.start(3, { store: () => store })).replica;
  await cluster.form(3);
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  // Only this datacenter has a server, so the commands are shown no other.
  const report = (): ReplicaReport => {
    const { members, ...rest } = real.report();
    const own =
      members?.members.filter(({ id }) => id === 3).map((member) => ({ ...member, apiUrl: url })) ??
      [];
    return { ...rest, members: members && { ...members, members: own } };
  };
  const replica = { ...real, report, reportNow: async () => report() };
  const { app } = fakeApp({
    replica,
    store,
    clock,
    metrics: createMetrics(() => replica.report()).registry,
  });
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port });
  const gauge = async (name: string) =>
    Number(new RegExp(`^${name} (.+)$`, "m").exec((await app.inject("/metrics")).body)?.[1]);
  const gauges = () =>
    Promise.all(["epoxy_oldest_unexecuted_seconds", "epoxy_epoch_frozen_seconds"].map(gauge));
  await until("nothing is stalled", async () => (await gauges()).every((seconds) => seconds === 0));

  // Of the values only the members key is left, as in an ACL that lacks a prefix. Voting needs no
  // values.
  const setKeys = (...patterns: string[]) =>
    queryRedis(redis.url, [["ACL", "SETUSER", "epoxy", "resetkeys", ...patterns]]);
  await setKeys("~[^v]*", "~v:");
  await cluster.propose(1, set("k", "refused"));
  await until("the cause is known", () => /Redis/.test(replica.report().unexecuted?.cause ?? ""));
  assert.deepEqual(report().problems, []);
  await cluster.replica(1).changeVoters([1, 2] as ReplicaId[], { timeoutMs: 30_000 });
  await until("the epoch is closed", () =>
    /must execute first/.test(report().frozenEpoch?.cause ?? ""),
  );
  await real.reportNow();
  aheadMs += 15_000;

  for (const seconds of await gauges()) assert.ok(seconds >= 15, `${seconds}`);
  const [doctor, status] = await Promise.all([
    runCli(["doctor", "--api", url]),
    runCli(["status", "--api", url]),
  ]);
  assert.match(
    doctor.stdout,
    /^BAD\tdatacenter 3 \(dc-3\) execution\tlog entry 1\.\d+ is committed, but has not executed for \d+ s: Redis /m,
  );
  assert.match(
    doctor.stdout,
    /^BAD\tdatacenter 3 \(dc-3\) epoch\tepoch 2 has been frozen for \d+ s: instance 1\.\d+ must execute first: Redis /m,
  );
  assert.match(status.stderr, /dc-3: epoch 2 has been frozen/);

  await setKeys("~*");
  await until("both end", async () => (await gauges()).every((seconds) => seconds === 0));
  assert.equal(await cluster.local(3, "k"), "refused");
  assert.doesNotMatch(
    (await runCli(["doctor", "--api", url])).stdout,
    /\(dc-3\) (execution|epoch)/,
  );
});
