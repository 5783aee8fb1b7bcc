/**
 * A transaction ends with the database session in which it began (decision 19). Redis and
 * PostgreSQL both run these tests.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { DatabaseStore, DatabaseStoreOptions } from "../../store/database.ts";
import { until } from "../support/wait.ts";
import { increment } from "./store-harness.ts";

export type Sessions = {
  /** A process whose connections the test controls. */
  readonly store: DatabaseStore;
  /** Another process of the same replica. */
  readonly other: DatabaseStore;
  /** Withholds all responses, starting with that to the next write of the key "sent". */
  withholdResponses(): void;
  /** Closes the connections. The next ones work normally. */
  cut(): void;
};

const waitFor = (holds: () => boolean | Promise<boolean>) => until(`${holds}`, holds);
const versionOf = async (store: DatabaseStore, key: string) =>
  (await store.read("value", [key]))[0]?.version ?? 0;
const outcomeOf = (transaction: Promise<unknown>) =>
  transaction.then(
    () => "committed",
    (error) => error.code,
  );

/** @param inFlightMax how many batches the store pipelines */
export function testSessions(
  inFlightMax: number,
  start: (t: TestContext, options: Partial<DatabaseStoreOptions>) => Promise<Sessions>,
): void {
  test("a queued transaction is not sent to the next session", async (t) => {
    const { store, other, withholdResponses, cut } = await start(t, {});
    for (const key of ["sent", "queued"]) await store.transact(increment(key));
    withholdResponses();
    const sent = [];
    for (let i = 1; i <= inFlightMax; i++) {
      sent.push(outcomeOf(store.transact(increment("sent"))));
      await waitFor(async () => (await versionOf(other, "sent")) === 1 + i);
    }
    const queued = outcomeOf(store.transact(increment("queued")));
    cut();
    assert.deepEqual(await Promise.all(sent), Array(inFlightMax).fill("committed"));
    assert.equal(await queued, "notReady");
    assert.equal(await store.transact(increment("queued")), 1);
  });

  test("a held-back transaction is not sent to the next session", async (t) => {
    let sessions = 0;
    let flush = () => {};
    const { store, cut } = await start(t, {
      onStateChange: (isReachable) => (sessions += Number(isReachable)),
      later: (_, run) => (flush = run),
    });
    await store.transact(increment("held"));
    const held = outcomeOf(store.transact(increment("held"), { mayWaitMs: 1 }));
    cut();
    await waitFor(() => sessions === 2);
    // This one builds on the held-back write, and shares its batch.
    const next = store.transact(increment("held"));
    flush();
    assert.equal(await held, "notReady");
    assert.equal(await next, 1);
  });

  test("a transaction that lost a race does not run again in the next session", async (t) => {
    const { store, other, withholdResponses, cut } = await start(t, {});
    for (const key of ["raced", "sent"]) await store.transact(increment(key));
    await other.transact(increment("raced"));
    withholdResponses();
    const outcomes = ["raced", "sent"].map((key) => outcomeOf(store.transact(increment(key))));
    await waitFor(async () => (await versionOf(other, "sent")) === 2);
    cut();
    assert.deepEqual(await Promise.all(outcomes), ["notReady", "committed"]);
    assert.equal(await versionOf(other, "raced"), 2);
  });
}
