/** Long timeouts share a timer, and behave as if each had its own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { poissonArrivals } from "../../cli/bench/load.ts";
import { after as clientAfter } from "../../epoxy-client/src/core/waiting.ts";
import { systemClock } from "../../server/clock.ts";
import { shareTimeouts } from "../../server/timeouts.ts";
import { createSchedule } from "../../sim/schedule.ts";
import { fc } from "../support/fast-check.ts";

function counted(lateMs = 0) {
  const schedule = createSchedule();
  const timers = { set: 0 };
  const after = shareTimeouts({
    monotonicMs: schedule.nowMs,
    after(ms, run) {
      const event = schedule.after(timers.set++ === 0 ? ms + lateMs : ms, run);
      return () => schedule.cancel(event);
    },
  });
  return { schedule, timers, after, finish: () => schedule.run(() => false) };
}

test("each timeout expires once and on time, unless it was cancelled", async () => {
  const timeout = fc.record({
    startMs: fc.nat(600),
    ms: fc.nat(1_000),
    cancelMs: fc.option(fc.nat(1_200)),
  });
  await fc.assert(
    fc.asyncProperty(fc.array(timeout, { maxLength: 20 }), async (timeouts) => {
      const { schedule, after, finish } = counted();
      const expiries = timeouts.map(({ startMs, ms, cancelMs }) => {
        const times: number[] = [];
        schedule.after(startMs, () => {
          const cancel = after(ms, () => times.push(schedule.nowMs()));
          // Cancelling twice is allowed.
          if (cancelMs !== null)
            for (const extraMs of [0.5, 3]) schedule.after(cancelMs + extraMs, cancel);
        });
        return times;
      });
      await finish();
      const expected = timeouts.map(({ startMs, ms, cancelMs }) =>
        cancelMs !== null && cancelMs < ms ? [] : [startMs + ms],
      );
      assert.deepEqual(expiries, expected);
    }),
  );
});

test("timeouts that are cancelled early cost one timer together, and leave none behind", async () => {
  const { schedule, timers, after, finish } = counted();
  for (const cancel of Array.from({ length: 1_000 }, (_, i) => after(2_000 + i, assert.fail)))
    cancel();
  await finish();
  assert.deepEqual([timers.set, schedule.count()], [1, 0]);
});

test("after a process pause, overdue timeouts expire in the order of their deadlines", async () => {
  const { after, finish } = counted(60_000);
  const expired: number[] = [];
  for (const ms of [3_000, 1_000, 2_000]) after(ms, () => expired.push(ms));
  await finish();
  assert.deepEqual(expired, [1_000, 2_000, 3_000]);
});

test("a deadline that has passed sets no negative delay, of which Node warns", async (t) => {
  const { mock } = t.mock.method(globalThis, "setTimeout");
  await systemClock.sleep(-5);
  await new Promise((resolve) => clientAfter(-5, resolve));
  let nowMs = 0;
  let rounds = 0;
  t.mock.method(performance, "now", () => (nowMs += 1_000));
  const isRunning = () => rounds++ === 0;
  await poissonArrivals(1_000, isRunning, () => undefined);
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[1]),
    [0, 0, 0],
  );
});
