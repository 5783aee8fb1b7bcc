/** Idempotency keys that name the hour of their first attempt: spec/KEYS.md, rules 9 to 12. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BUCKET_MS, timestampHour } from "../../protocol/conflict.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, kindOf, type MemoryCluster, until } from "../support/virtual-cluster.ts";

const add: Command = { kind: "add", key: "n" as Key, delta: 1n };
const send = (cluster: MemoryCluster, datacenter: number, idempotencyKey: string) =>
  cluster.replica(datacenter).propose({ commands: [add], idempotencyKey, timeoutMs: 60_000 });
const resultOf = async (...requested: Parameters<typeof send>) =>
  kindOf((await send(...requested)).outcome);
const idempotencyRecords = (cluster: MemoryCluster, datacenter: number) =>
  [...cluster.datacenter(datacenter).disk.records.keys()].filter((name) => name.startsWith("r:"));

/** Hours pass on all clocks at once. They are closed as fast as the rules allow. */
async function open(t: Parameters<typeof formed>[0]) {
  const passed = { hours: 0 };
  const cluster = await formed(t, {
    wallMs: () => virtualClock.wallMs() + passed.hours * BUCKET_MS,
    limits: { bucketsEveryMs: 30, pruneEveryMs: 50 },
  });
  await until("all send the time", () =>
    [1, 2, 3].every((datacenter) => cluster.replica(datacenter).time() !== null),
  );
  const named = (rest: string, hours = 0) =>
    `${timestampHour(cluster.replica(1).time() as number) + hours}\t${rest}`;
  return { cluster, passed, named };
}

test("a request executes once, also at a server that was paused with it for three hours, when its idempotency record is gone", async (t) => {
  const { cluster, passed, named } = await open(t);
  const key = named("key");
  let goOn = () => {};
  const standsStill = new Promise<void>((resolve) => {
    goOn = resolve;
  });
  cluster.datacenter(2).hooks = { latency: () => standsStill };
  const held = send(cluster, 2, key);
  const meanwhile = async () => {
    assert.equal(await resultOf(cluster, 1, key), "added");
    passed.hours = 1;
    // The hour before is closed by now, and this one is open.
    await virtualClock.sleep(1_000);
    assert.equal(await resultOf(cluster, 3, key), "added");
    assert.equal(await cluster.read(3, "n"), "1");
    passed.hours = 3;
    await until("the idempotency records are gone", () =>
      [1, 3].every((datacenter) => idempotencyRecords(cluster, datacenter).length === 0),
    );
  };
  await meanwhile().finally(() => {
    cluster.datacenter(2).hooks = {};
    goOn();
  });
  assert.equal(kindOf((await held).outcome), "idempotencyKeyExpired");
  // A server that does not know yet that the hour is closed proposes the request, and the others
  // refuse it.
  const refusal = (datacenter: number) =>
    send(cluster, datacenter, key).then(
      ({ outcome }) => kindOf(outcome),
      ({ code }) => code,
    );
  for (const datacenter of [1, 2, 3])
    assert.equal(await refusal(datacenter), "idempotencyKeyExpired");
  assert.equal(await cluster.read(3, "n"), "1");
});

test("rejects an idempotency key whose hour is too far in the past or the future", async (t) => {
  const { cluster, named } = await open(t);
  for (const hours of [-100, -3, 2, 100])
    assert.equal(
      await codeOf(send(cluster, 1, named("key", hours))),
      "idempotencyKeyExpired",
      `${hours}`,
    );
  for (const hours of [0, 1])
    assert.equal(await resultOf(cluster, 1, named("key", hours)), "added");
  assert.equal(await cluster.read(1, "n"), "2");
});

test("every server sends clients the time", async (t) => {
  const cluster = await formed(t);
  // A process looks up the closed hours when it needs a timestamp for a request.
  for (const datacenter of [1, 2, 3]) await send(cluster, datacenter, "key");
  await until("all send it", () =>
    [1, 2, 3].every(
      (at) => Math.abs((cluster.replica(at).time() ?? 0) - virtualClock.wallMs()) < 60_000,
    ),
  );
});
