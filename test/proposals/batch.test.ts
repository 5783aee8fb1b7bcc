/** Batching: many requests share one instance. PROPOSAL 66 to 68. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { Command, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, codeOf, formed, set, until } from "../support/virtual-cluster.ts";

const many = (count: number) => Array.from({ length: count }, (_, index) => index);

const key = (text: string) => text as Key;

/** The number of responses of each instance, in the order of their first responses. */
function sizes(responses: readonly { readonly instance: number }[]): number[] {
  const counts = new Map<number, number>();
  for (const { instance } of responses) counts.set(instance, (counts.get(instance) ?? 0) + 1);
  return [...counts.values()];
}

describe("concurrent requests", () => {
  test("share an instance, and each gets the results of its own commands", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("k3", "there before"));
    const responses = await Promise.all(
      many(20).map((index) =>
        cluster.propose(1, {
          kind: "checkAndSet",
          key: key(`k${index}`),
          expect: { kind: "version", version: 0 },
          newValue: bytes(`v${index}`),
        }),
      ),
    );
    assert.deepEqual(sizes(responses), [20]);
    for (const [index, { outcome }] of responses.entries()) {
      assert.deepEqual(
        outcome.kind === "results" ? outcome.results.map(({ kind }) => kind) : outcome.kind,
        [index === 3 ? "expectedValueDoesNotMatch" : "written"],
      );
    }
    for (const index of many(20))
      assert.equal(await cluster.read(2, `k${index}`), index === 3 ? "there before" : `v${index}`);
  });

  test(`share an instance in batches of up to ${defaultLimits.batchEntriesMax}`, async (t) => {
    const cluster = await formed(t);
    const responses = await Promise.all(
      many(2 * defaultLimits.batchEntriesMax).map((index) =>
        cluster.propose(1, set(`k${index}`, "v")),
      ),
    );
    assert.deepEqual(sizes(responses), [
      defaultLimits.batchEntriesMax,
      defaultLimits.batchEntriesMax,
    ]);
  });

  test("share an instance if they arrive shortly after one another while the process is overloaded", async (t) => {
    const cluster = await formed(t, { busyShare: () => 1 });
    cluster.limits.batchPauseMaxMs = 300;
    const pending: Promise<{ readonly instance: number }>[] = [];
    // At first each delay ends early with one burst of requests; a full delay soon shows that more
    // are coming.
    for (const moment of many(90)) {
      for (const index of many(6))
        pending.push(cluster.propose(1, set(`k${moment}.${index}`, "v")));
      await virtualClock.sleep(5);
    }
    const responses = await Promise.all(pending);
    const momentsOf = new Map<number, Set<number>>();
    for (const [i, { instance }] of responses.entries())
      momentsOf.set(instance, (momentsOf.get(instance) ?? new Set()).add(Math.floor(i / 6)));
    assert.ok(Math.max(...[...momentsOf.values()].map(({ size }) => size)) >= 4);
  });

  test("get separate instances for large values", async (t) => {
    const cluster = await formed(t);
    const large = "v".repeat(defaultLimits.batchBytesMax);
    const responses = await Promise.all(
      many(4).map((index) => cluster.propose(1, set(`k${index}`, large))),
    );
    assert.deepEqual(sizes(responses), [1, 1, 1, 1]);
  });

  test("are split if their transactions have many keys, whose old values are all in memory at once", async (t) => {
    const cluster = await formed(t);
    const txn = (i: number): Command => {
      const commands = many(200).map(
        (n) => ({ kind: "set", key: key(`${i}.${n}`), value: null }) as const,
      );
      return { kind: "txn", checks: [], commands };
    };
    const responses = await Promise.all(many(9).map((i) => cluster.propose(1, txn(i))));
    assert.ok(
      Math.max(...sizes(responses)) * 200 <= fixedLimits.commandsMax,
      `${sizes(responses)}`,
    );
  });

  test("are split if they have many expected values, because each message of an instance repeats them all", async (t) => {
    const cluster = await formed(t);
    const expect = {
      kind: "oneOf",
      values: Array.from({ length: fixedLimits.expectValuesMax }, () => bytes("")),
    } as const;
    const commands = many(fixedLimits.expectationsMax / fixedLimits.expectValuesMax).map(
      (index) => ({ kind: "checkAndSet", key: key(`k${index}`), expect, newValue: null }) as const,
    );
    const responses = await Promise.all(
      many(9).map(() =>
        cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 }),
      ),
    );
    assert.ok(
      Math.max(...sizes(responses)) * fixedLimits.expectationsMax * 16 <
        fixedLimits.messageElementsMax,
    );
  });

  test("each gets its results and executes once, even if the combined results exceed the limit", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("large", "v".repeat(1_000)));
    Object.assign(cluster.limits, { resultsBytesMax: 3_000, sharedResultsBytesMax: 5_000 });
    const commands = [
      { kind: "add", key: key("n"), delta: 1n } as const,
      { kind: "get", key: key("large") } as const,
    ];
    const responses = await Promise.all(
      many(20).map((index) =>
        cluster.replica(1).propose({
          commands,
          idempotencyKey: index % 2 === 0 ? `${index}` : null,
          timeoutMs: 10_000,
        }),
      ),
    );
    for (const { outcome } of responses)
      assert.deepEqual(outcome.kind === "results" && outcome.results.map(({ kind }) => kind), [
        "added",
        "value",
      ]);
    for (const datacenter of [1, 2, 3]) assert.equal(await cluster.read(datacenter, "n"), "20");
    const tooMany = {
      commands: many(3).flatMap(() => commands),
      idempotencyKey: null,
      timeoutMs: 10_000,
    };
    const { outcome } = await cluster.replica(1).propose(tooMany);
    assert.deepEqual(
      [outcome, await cluster.read(2, "n")],
      [{ kind: "results", results: [] }, "20"],
    );
  });

  test("are not delayed by requests for a contended key", async (t) => {
    const cluster = await formed(t);
    const racing = [1, 2, 3].map((datacenter) =>
      cluster.propose(datacenter, set("hot", `${datacenter}`)),
    );
    // Datacenter 1 has begun to send by then, and no request has arrived yet.
    await virtualClock.sleep(0.5);
    const responses = await Promise.all(
      ["hot", "cold1", "hot", "cold2"].map((name) => cluster.propose(1, set(name, "v"))),
    );
    const [hot1, cold1, hot2, cold2] = responses.map(({ instance }) => instance);
    await Promise.all(racing);
    assert.equal(cold1, cold2, "the cold ones share an instance");
    assert.equal(hot1, hot2, "so do those on the hot key");
    assert.notEqual(hot1, cold1, "but not the same one");
  });
});

describe("requests whose pre-accept is not known to be durable", () => {
  test("all of them get an unknown outcome", async (t) => {
    const cluster = await formed(t);
    await cluster.propose(1, set("a", "0"));
    await cluster.process(1).stop();
    let isArmed = false;
    await cluster.start(1, {
      store: (store) => ({
        ...store,
        transact: async (step) => {
          const result = await store.transact(step);
          if (isArmed && result?.kind === "submitted") throw new StoreInDoubt("went away");
          return result;
        },
      }),
    });
    await until("datacenter 1 serves", () => cluster.replica(1).report().problems.length === 0);
    isArmed = true;
    const codes = await Promise.all(
      many(3).map((index) => codeOf(cluster.propose(1, set(`k${index}`, "v"), 1_000))),
    );
    assert.deepEqual(codes, ["outcomeUnknown", "outcomeUnknown", "outcomeUnknown"]);
  });
});
