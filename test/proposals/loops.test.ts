import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";

test("the loops of an idle server wake together, twenty times a second, and none is starved", async (t) => {
  const wakeUps = [];
  const sleep = (ms, signal) => virtualClock.sleep(ms, signal).then(() => void wakeUps.push({ ms, atMs: virtualClock.monotonicMs() }));
  await formed(t, { datacenters: 1, clock: { ...virtualClock, sleep } });
  await virtualClock.sleep(1_000);
  wakeUps.length = 0;
  await virtualClock.sleep(10_000);
  const moments = new Set(wakeUps.map(({ atMs }) => Math.round(atMs)));
  assert.ok(moments.size >= 199 && moments.size <= 201, `${moments.size} wake-ups`);
  assert.ok(wakeUps.length > 2 * moments.size, `${wakeUps.length} steps`);
  assert.deepEqual(
    wakeUps.filter(({ ms }) => ms < 20),
    [],
  );
});
