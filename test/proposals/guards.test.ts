/** Cases that no schedule of test/scenarios reaches. Each catches a mutant of test/mutants. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BUCKET_MS } from "../../protocol/conflict.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";

test("an optimistic read finds a key whose Commit its datacenter missed", async (t) => {
  const cluster = await formed(t);
  cluster.intercept(({ request }) => (request.kind === "commit" ? "lost" : "deliver"));
  await cluster.propose(1, set("a", "1"));
  assert.equal(await cluster.local(3, "a"), null);
  const state = await cluster.replica(3).read("a" as Key, "optimistic", 5_000);
  assert.equal(Buffer.from(state.value ?? []).toString(), "1");
});

test("idempotency records expire by timestamps and closed hours, never by a clock: one that runs a day ahead executes no retry again", async (t) => {
  const cluster = await formed(t, {
    wallMs: (datacenter) => virtualClock.wallMs() + (datacenter === 3 ? 40 * BUCKET_MS : 0),
    limits: { bucketsEveryMs: 30, pruneEveryMs: 30 },
  });
  const add: Command = { kind: "add", key: "n" as Key, delta: 1n };
  const once = () =>
    cluster.replica(1).propose({ commands: [add], idempotencyKey: "key", timeoutMs: 5_000 });
  await once();
  await until("3 has executed it", async () => (await cluster.local(3, "n")) === "1");
  await virtualClock.sleep(400);
  await once();
  await cluster.read(3, "n");
  assert.equal(await cluster.local(3, "n"), "1");
});
