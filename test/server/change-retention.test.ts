/** How far a datacenter's change stream reaches. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

test("rewriting one key does not fill a small store", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { keepDecidedMs: 200 } });
  const { disk } = cluster.datacenter(1);
  disk.capacityBytes = 300_000;
  for (let i = 0; i < 40; i++) {
    await cluster.propose(1, set("k", "x".repeat(10_000)));
    await virtualClock.sleep(1_000);
  }
  assert.ok(
    disk.changesBytes > 120_000 && disk.changesBytes <= 150_000,
    `${disk.changesBytes} bytes`,
  );
});

test("a resync frees the stream before its first page, and the stream does not claim to cover the outage", async (t) => {
  const limits = { logBytesMax: 50_000, keepDecidedMs: 2_000, leftBehindMs: 5_000 };
  const { cluster, servers } = await virtualDatacenters(t, {}, undefined, { limits });
  await cluster.propose(1, set("lost", "1"));
  await virtualClock.sleep(1_000);
  cluster.isolate(3);
  const awayMs = virtualClock.wallMs();
  await cluster.propose(1, { kind: "delete", key: "lost" });
  for (let i = 0; i < 5; i++) await cluster.propose(1, set("k", "x".repeat(20_000)));
  await virtualClock.sleep(10_000);
  let bytesAtFirstPage: number | undefined;
  cluster.heal();
  cluster.intercept(({ request }) => {
    if (request.kind === "snapshotPage")
      bytesAtFirstPage ??= cluster.datacenter(3).disk.changesBytes;
    return "deliver";
  });
  await until(
    "3 is back",
    () => bytesAtFirstPage !== undefined && cluster.replica(3).report().problems.length === 0,
  );
  await cluster.propose(3, set("k", "1"));
  const { reachMs } = (await servers[2].app.inject("/v1/history?key=k&limit=1")).json();
  const { deletions, oldestMs } = (await servers[2].app.inject("/v1/deletions?key=lost")).json();
  assert.deepEqual([bytesAtFirstPage, deletions, reachMs], [0, [], oldestMs]);
  assert.ok(oldestMs >= awayMs + 10_000);
});
