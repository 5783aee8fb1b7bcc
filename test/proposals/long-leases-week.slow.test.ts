/**
 * A lease of seven days in virtual time, with the server's limits on leases and checkpoints:
 * spec/LEASES.md L1 and L3.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed } from "../support/virtual-cluster.ts";

const MINUTE_MS = 60_000;
const DAY_MS = 24 * 60 * MINUTE_MS;
const WEEK_MS = 7 * DAY_MS;
/**
 * The heartbeats and the lease loops run this much slower, or a week would take hours to simulate.
 * That only makes restarts cost more.
 */
const SLOWDOWN = 120;
const SLOWED = [
  "loopTickMs",
  "syncEveryMs",
  "suspectMs",
  "storeUnreachableMs",
  "hedgeBypassMs",
  "quorumLostMs",
  "leaseTimeMs",
  "backoffCheckMs",
  "pauseCheckMs",
  "leaseAbsenceMs",
  "leaseCheckMs",
] as const;
const RARE = [
  "progressEveryMs",
  "sweepEveryMs",
  "catchUpEveryMs",
  "frozenCheckMs",
  "pruneEveryMs",
  "logCheckMs",
  "resyncCheckMs",
  "moveNamesEveryMs",
  "bucketsEveryMs",
  "purgeEveryMs",
  "countCheckMs",
] as const;

test("a lease of seven days ends within an hour of its TTL, and not before, although every server crashes daily", async (t) => {
  const cluster = await formed(t);
  const grantedMs = virtualClock.monotonicMs();
  const ageMs = () => virtualClock.monotonicMs() - grantedMs;
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: WEEK_MS, idempotencyKey: null, timeoutMs: 5_000 });
  await cluster.propose(1, {
    kind: "attach",
    key: "k" as Key,
    lease,
    expect: null,
    value: bytes("v"),
  });
  for (const name of SLOWED) cluster.limits[name] = SLOWDOWN * defaultLimits[name];
  for (const name of RARE) cluster.limits[name] = 10 * MINUTE_MS;
  // A loop keeps the interval with which it was started.
  for (const datacenter of [1, 2, 3]) await cluster.process(datacenter).stop();
  for (const datacenter of [1, 2, 3]) await cluster.start(datacenter);

  for (let day = 0; day < 7; day++) {
    await virtualClock.sleep((day + 0.5) * DAY_MS - ageMs());
    for (const datacenter of [1, 2, 3]) {
      await cluster.process(datacenter).kill();
      await virtualClock.sleep(MINUTE_MS);
      // Its wall clock is wrong by days, and differently after each start.
      await cluster.start(datacenter, {
        clocks: { wallMs: () => virtualClock.wallMs() + (day % 3) * 4 * DAY_MS },
      });
      await virtualClock.sleep(5 * MINUTE_MS);
    }
  }
  const values = () => Promise.all([1, 2, 3].map((datacenter) => cluster.local(datacenter, "k")));
  await virtualClock.sleep(WEEK_MS - ageMs());
  assert.deepEqual(await values(), ["v", "v", "v"]);
  while ((await values()).includes("v") && ageMs() < WEEK_MS + 60 * MINUTE_MS)
    await virtualClock.sleep(MINUTE_MS);
  t.diagnostic(
    `the key was gone ${Math.round((ageMs() - WEEK_MS) / MINUTE_MS)} minutes after its TTL`,
  );
  assert.deepEqual(await values(), [null, null, null]);
});
