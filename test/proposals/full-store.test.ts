/** Stores that fill up, in virtual time. In format 8, the log for an absent member has no bound. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { BARRIER_RENEWALS } from "../../protocol/leases.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import {
  bytes,
  codeOf,
  formed,
  kindOf,
  type MemoryCluster,
  set,
  until,
} from "../support/virtual-cluster.ts";

const CAPACITY_BYTES = 200_000;
const VALUE = "x".repeat(4_000);
const timeoutMs = 10_000;

/** Its condition fails, so only the log grows. */
const logOnly = (key: string): Command => ({
  kind: "checkAndSet",
  key: key as Key,
  expect: { kind: "version", version: 99 },
  newValue: bytes(VALUE),
});
const usedBytes = async (cluster: MemoryCluster, at: number) =>
  (await cluster.process(at).store.space()).usedBytes;

async function firstFailure(call: (i: number) => Promise<unknown>): Promise<string> {
  let code = "none";
  for (let i = 0; i < 500 && code === "none"; i++) code = await codeOf(call(i));
  return code;
}

/** Fills the stores of 1 and 2 with the log that 3 misses. */
async function filled(t: TestContext) {
  const cluster = await formed(t, { newestFormat: 8, limits: { keepDecidedMs: 1_000 } });
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs });
  for (const key of "abcd") await cluster.propose(1, set(key, key));
  cluster.isolate(3);
  for (const at of [1, 2]) cluster.datacenter(at).disk.capacityBytes = CAPACITY_BYTES;
  const codes = await Promise.all(
    [..."abcd"].map((key, i) => firstFailure(() => cluster.propose(1 + (i % 2), logOnly(key)))),
  );
  assert.deepEqual(
    new Set(codes),
    new Set(["storageFull"]),
    "no write in flight has an unknown outcome",
  );
  return { cluster, lease };
}

async function untilWritable(cluster: MemoryCluster, ...datacenters: number[]): Promise<void> {
  for (const at of datacenters)
    await until(
      `${at} accepts writes`,
      async () => (await codeOf(cluster.propose(at, logOnly("a")))) === "none",
    );
}

async function removeThird(cluster: MemoryCluster): Promise<void> {
  await cluster.replica(1).changeVoters([1, 2], { timeoutMs: 30_000 });
  await cluster
    .replica(1)
    .changeMembers(
      (now) => ({ ...now, members: now.members.slice(0, 2), removed: [3] }),
      timeoutMs,
    );
}

test("a full store serves reads, deletes and renewals, also in a batch with a write that it refuses", async (t) => {
  const { cluster, lease } = await filled(t);
  for (const at of [1, 2]) for (const key of "abcd") assert.equal(await cluster.read(at, key), key);
  const [write, deletion] = await Promise.all([
    codeOf(cluster.propose(1, set("a", "new"))),
    cluster.propose(1, { kind: "delete", key: "b" }),
  ]);
  assert.deepEqual([write, kindOf(deletion.outcome)], ["storageFull", "written"]);
  assert.deepEqual([await cluster.read(2, "a"), await cluster.read(2, "b")], ["a", null]);
  assert.deepEqual(await cluster.replica(2).renewLease({ lease, timeoutMs }), { ttlMs: 60_000 });
  assert.equal(await cluster.replica(2).endLease({ lease, timeoutMs }), true);
  assert.equal(
    await codeOf(cluster.replica(1).grantLease({ ttlMs: 60_000, idempotencyKey: null, timeoutMs })),
    "storageFull",
  );
});

for (const [remedy, apply] of [
  ["returns", (cluster: MemoryCluster) => cluster.heal()],
  ["is removed", removeThird],
] as const) {
  test(`servers that start on stores far above their capacity free them when the absent member ${remedy}`, async (t) => {
    const { cluster } = await filled(t);
    for (const at of [1, 2]) {
      await cluster.process(at).kill();
      cluster.datacenter(at).disk.capacityBytes = CAPACITY_BYTES / 4;
      await cluster.start(at);
    }
    await until(
      "a delete succeeds",
      async () => (await codeOf(cluster.propose(1, { kind: "delete", key: "b" }))) === "none",
    );
    await apply(cluster);
    await untilWritable(cluster, 1, 2);
  });

  test(`deletes cannot use up the reserve: reads continue, and writes resume when the absent member ${remedy}`, async (t) => {
    const { cluster } = await filled(t);
    assert.equal(
      await firstFailure(() => cluster.propose(1, { kind: "delete", key: "k".repeat(1_000) })),
      "storageFull",
    );
    assert.equal(await cluster.read(2, "k".repeat(1_000)), null);
    await apply(cluster);
    await untilWritable(cluster, 1, 2);
  });

  test(`a survivor whose reserve was used up by a larger peer frees its store when the absent member ${remedy}`, async (t) => {
    const { cluster } = await filled(t);
    cluster.datacenter(1).disk.capacityBytes = null;
    assert.equal(
      await firstFailure(() => cluster.propose(1, logOnly("a"), 2_000)),
      "outcomeUnknown",
    );
    await apply(cluster);
    await untilWritable(cluster, 1, 2);
  });
}

test("a full store stops growing while the majority writes on, and catches up once it is enlarged", async (t) => {
  const cluster = await formed(t, { newestFormat: 8 });
  cluster.datacenter(3).disk.capacityBytes = CAPACITY_BYTES;
  for (let i = 0; i < 60; i++) await cluster.propose(1, set(`k${i}`, VALUE));
  await virtualClock.sleep(2_000);
  assert.ok((await usedBytes(cluster, 1)) > 3 * CAPACITY_BYTES);
  assert.ok((await usedBytes(cluster, 3)) < 1.5 * CAPACITY_BYTES);
  cluster.datacenter(3).disk.capacityBytes = null;
  await until("it has caught up", async () => (await cluster.local(3, "k59")) === VALUE);
});

test("with a bounded log, no write is refused although a minute of log exceeds the capacity", async (t) => {
  const cluster = await formed(t);
  cluster.isolate(3);
  for (const at of [1, 2]) cluster.datacenter(at).disk.capacityBytes = CAPACITY_BYTES;
  for (let i = 0; i < (1.5 * CAPACITY_BYTES) / VALUE.length; i++) {
    assert.equal(await codeOf(cluster.propose(1, logOnly("a"))), "none", `write ${i}`);
    await virtualClock.sleep(600);
  }
});

test("once deletes have used their reserve, a renewed lease stays, and an abandoned one expires with its key", async (t) => {
  const cluster = await formed(t);
  const grant = async (key: string) => {
    const { lease } = await cluster
      .replica(1)
      .grantLease({ ttlMs: 3_000, idempotencyKey: null, timeoutMs });
    await cluster.propose(1, { kind: "attach", key, lease, expect: null, value: bytes("1") });
    return lease;
  };
  const [held] = [await grant("held"), await grant("abandoned")];
  for (const at of [1, 2, 3]) cluster.datacenter(at).disk.capacityBytes = 1_000;
  for (const at of [1, 2, 3])
    assert.equal(
      await firstFailure(() => cluster.propose(at, { kind: "delete", key: "k".repeat(1_000) })),
      "storageFull",
    );
  for (const renewals of [null, BARRIER_RENEWALS])
    assert.equal(
      await codeOf(cluster.propose(1, { kind: "endLease", lease: held, renewals })),
      "storageFull",
    );
  for (let i = 0; i < 7; i++) {
    await cluster.replica(1).renewLease({ lease: held, timeoutMs });
    await virtualClock.sleep(1_000);
  }
  assert.deepEqual(
    [await cluster.local(2, "held"), await cluster.local(2, "abandoned")],
    ["1", null],
  );
});

test("idempotency records that have used up the reserve of clients expire when they are due, and not before", async (t) => {
  const HOUR_MS = 3_600_000;
  let skippedMs = 0;
  const limits = { keepDecidedMs: 1_000, bucketsEveryMs: 1_000 };
  const cluster = await formed(t, { wallMs: () => virtualClock.wallMs() + skippedMs, limits });
  await cluster.propose(1, set("large", VALUE.repeat(10)));
  await virtualClock.sleep(2_000);
  for (const at of [1, 2, 3])
    Object.assign(cluster.datacenter(at).disk, {
      capacityBytes: CAPACITY_BYTES,
      changesBytesMax: 1_000,
    });
  const records = () =>
    [...cluster.datacenter(1).disk.records.keys()].filter((name) => name.startsWith("r:")).length;
  const hour = Math.floor(cluster.replica(1).time() / HOUR_MS);
  // Each record has the value that was read, whose size is not known when the read is admitted.
  const read = (i: number) =>
    cluster.replica(1).propose({
      commands: [{ kind: "get", key: "large" }],
      idempotencyKey: `${hour}\t${i}`,
      timeoutMs,
    });
  let count = 0;
  // The pause lets the log be pruned, so that only the records fill the store.
  while ((await codeOf(read(count))) === "none" && ++count < 20) await virtualClock.sleep(3_000);
  assert.deepEqual(
    [await codeOf(cluster.propose(1, { kind: "delete", key: "a" })), records()],
    ["storageFull", count],
  );
  skippedMs += 3 * HOUR_MS;
  await until("the records expire", () => records() === 0);
  await untilWritable(cluster, 1);
});
