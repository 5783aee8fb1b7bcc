/** Cancellation, and the waits that it ends. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createStop } from "../../proposals/stop.ts";
import { sleepBy, within } from "../../proposals/timers.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set } from "../support/virtual-cluster.ts";

/**
 * Which listeners are notified: two active ones, one of which stops again, and one that was
 * removed.
 */
function eventsOf({ signal, abort }: ReturnType<typeof createStop>): string[] {
  const names: string[] = [];
  const gone = () => names.push("gone");
  signal.addEventListener("abort", () => {
    names.push(`first, ${signal.aborted}`);
    abort();
  });
  signal.addEventListener("abort", gone);
  signal.addEventListener("abort", () => names.push("second"));
  signal.removeEventListener("abort", gone);
  abort();
  signal.addEventListener("abort", () => names.push("late"));
  abort();
  return names;
}

test("a stop notifies like an AbortController: every listener once, also when one of them stops again", () => {
  const node = new AbortController();
  const names = eventsOf(createStop());
  assert.deepEqual(names, ["first, true", "second"]);
  assert.deepEqual(names, eventsOf({ signal: node.signal, abort: () => node.abort() }));
});

/** Timers that fire on demand, and those that are left. */
function timersByHand() {
  const left = new Set<() => void>();
  const after = (_ms: number, run: () => void) => {
    left.add(run);
    return () => void left.delete(run);
  };
  return { left, after };
}

test("a sleep that is over leaves neither a timer nor a listener", async () => {
  const { left: timers, after } = timersByHand();
  const listeners = new Set<() => void>();
  const signal = {
    aborted: false,
    addEventListener: (_type: "abort", listener: () => void) => void listeners.add(listener),
    removeEventListener: (_type: "abort", listener: () => void) => void listeners.delete(listener),
  };
  for (const ends of [timers, listeners]) {
    const sleeping = sleepBy(after)(1_000, signal);
    assert.deepEqual([timers.size, listeners.size], [1, 1]);
    for (const end of [...ends]) end();
    await sleeping;
    assert.deepEqual([timers.size, listeners.size], [0, 0]);
  }
});

test("work that ends in time leaves no timer, and a later failure is no unhandled rejection", async () => {
  const { left, after } = timersByHand();
  assert.equal(await within({ after }, 1_000, Promise.resolve("done")), "done");
  await assert.rejects(within({ after }, 1_000, Promise.reject(new Error("failed"))), /failed/);
  assert.equal(left.size, 0);
  let fail = (_error: Error) => {};
  const failing = new Promise<string>((_resolve, reject) => {
    fail = reject;
  });
  const late = within({ after }, 1_000, failing);
  for (const end of left) end();
  assert.equal(await late, null);
  fail(new Error("late"));
  // The runner fails a test on an unhandled rejection.
  await new Promise(setImmediate);
});

test("a replica that has stopped sends nothing about the write that was in flight", async (t) => {
  const cluster = await formed(t);
  cluster.datacenter(1).hooks = { latency: () => virtualClock.sleep(200) };
  const proposing = codeOf(cluster.propose(1, set("a", "1"), 3_000));
  await virtualClock.sleep(50);
  const stopping = cluster.process(1).stop();
  let requests = 0;
  cluster.intercept(({ from, request }) => {
    if (from === 1 && request.kind === "preAccept") requests++;
    return "deliver";
  });
  assert.equal(await proposing, "outcomeUnknown");
  await stopping;
  await virtualClock.sleep(50);
  assert.equal(requests, 0);
});
