import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";

/**
 * One server that has become idle. `calls` has the time of each timer that fired, and of some calls
 * of its store.
 */
async function idleServer(t, moveNames = async () => false) {
  const calls = { timers: [], digest: [], moveNames: [] };
  const note = (name) => void calls[name].push(Math.round(virtualClock.monotonicMs()));
  const cluster = await formed(t, { datacenters: 1 });
  await cluster.process(1).stop();
  await cluster.start(1, {
    clocks: { sleep: (ms, signal) => virtualClock.sleep(ms, signal).then(() => note("timers")) },
    store: (store) => ({
      ...store,
      digest: () => store.digest().finally(() => note("digest")),
      moveNames: () => moveNames().finally(() => note("moveNames")),
    }),
  });
  await virtualClock.sleep(cluster.limits.idleAfterMs + 3_010);
  for (const times of Object.values(calls)) times.length = 0;
  return { cluster, calls };
}

test("an idle server wakes four times a second, and syncs as often as a busy one", async (t) => {
  const { calls } = await idleServer(t);
  await virtualClock.sleep(10_000);
  assert.deepEqual([calls.timers.length, calls.digest.length], [40, 20]);
  assert.ok(
    calls.moveNames.length >= 4 && calls.moveNames.length <= 6,
    `${calls.moveNames.length} compactions`,
  );
});

test("the loops of a busy server wake together, twenty times a second", async (t) => {
  const { cluster, calls } = await idleServer(t);
  await cluster.propose(1, set("key", "value"));
  await virtualClock.sleep(500);
  calls.timers.length = 0;
  await virtualClock.sleep(4_000);
  const moments = new Set(calls.timers).size;
  assert.ok(moments >= 79 && moments <= 81, `${moments} wake-ups`);
});

test("the first write after an idle time advances the stored progress without waiting for an idle tick", async (t) => {
  const { cluster } = await idleServer(t);
  const { idleTickMs, progressEveryMs } = cluster.limits;
  const executed = async () => (await cluster.process(1).store.read("progress", [""]))[0].executed;
  const before = await executed();
  await virtualClock.sleep(idleTickMs - (virtualClock.monotonicMs() % idleTickMs) + 1);
  await cluster.propose(1, set("key", "value"));
  await virtualClock.sleep(2 * progressEveryMs);
  assert.notDeepEqual(await executed(), before);
});

test("an idle server compacts a backlog of names at the full rate", async (t) => {
  const { calls } = await idleServer(t, async () => true);
  await virtualClock.sleep(10_000);
  assert.equal(new Set(calls.moveNames).size, 40);
});
