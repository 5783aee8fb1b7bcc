/**
 * The adaptive batching delay: how long a busy process waits for more requests to share an
 * instance. PROPOSAL 66.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  batchDelay,
  busyMs,
  delayMs,
  endDelayIfComplete,
  noLoad,
  requestFinished,
  requestStarted,
} from "../../proposals/core/batch-delay.ts";
import { createStop } from "../../proposals/stop.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";

const busy = (share: number) => ({ ...virtualClock, busyShare: () => share });

/** One new request every `everyMs` for a second. Each is in flight for `staysMs`. */
function clientsOf({ everyMs, staysMs }: { everyMs: number; staysMs: number }) {
  const clients = noLoad();
  for (let ms = 0; ms < 1_000; ms += everyMs) {
    requestStarted(clients, ms);
    if (ms >= staysMs) requestFinished(clients);
  }
  return clients;
}

describe("the next batch waits", () => {
  for (const { name, share, load, expected } of [
    {
      name: "for many clients, while the process is busy",
      share: 1,
      load: { everyMs: 2, staysMs: 40 },
      expected: 60,
    },
    {
      name: "less while the process is less busy",
      share: 0.65,
      load: { everyMs: 2, staysMs: 40 },
      expected: 30,
    },
    {
      name: "not while the process has time to spare",
      share: 0.3,
      load: { everyMs: 2, staysMs: 40 },
      expected: 0,
    },
    {
      name: "not for a single client in a closed loop",
      share: 1,
      load: { everyMs: 5, staysMs: 5 },
      expected: 0,
    },
    {
      name: "not when new requests are rare",
      share: 0.5,
      load: { everyMs: 15, staysMs: 200 },
      expected: 0,
    },
  ]) {
    test(name, () =>
      assert.equal(Math.round(delayMs(busy(share), clientsOf(load), 60, limits)), expected),
    );
  }

  test("not before the request rate is known", () =>
    assert.equal(delayMs(busy(1), noLoad(), 60, limits), 0));
});

test("the delay of a commit message grows with the CPU load", () => {
  assert.deepEqual(
    [0, 0.3, 0.65, 1].map((share) => Math.round(busyMs(busy(share), 60, limits))),
    [0, 0, 30, 60],
  );
});

describe("the batch delay of a busy process", () => {
  const maxMs = 3_600_000;
  const { signal } = createStop();
  /** `sent` of the requests in flight were just sent as one batch. */
  async function isOver(sent: number, waiting: number, inFlight = 40): Promise<boolean> {
    const clients = { ...clientsOf({ everyMs: 2, staysMs: 80 }), inFlight };
    const stop = createStop();
    const pausing = batchDelay(
      busy(1),
      clients,
      { sent, waiting: 0, maxMs, signal: stop.signal },
      limits,
    ).then(() => true);
    endDelayIfComplete(clients, waiting, limits);
    const over = await Promise.race([pausing, virtualClock.sleep(0).then(() => false)]);
    stop.abort();
    assert.ok(await pausing);
    return over;
  }

  test("ends early once as many requests wait as the previous batch had", async () => {
    assert.deepEqual([await isOver(30, 29), await isOver(30, 30)], [false, true]);
  });
  test("does not end early while most requests are in flight elsewhere: small batches would stay small", async () => {
    assert.deepEqual([await isOver(5, 5), await isOver(5, 20)], [false, true]);
  });
  test("ends early once an instance is full", async () => {
    assert.deepEqual([await isOver(64, 63, 200), await isOver(64, 64, 200)], [false, true]);
  });
  test("runs in full every sixteenth time, so that the number of clients is not underestimated", async () => {
    const clients = clientsOf({ everyMs: 2, staysMs: 80 });
    const stops = Array.from({ length: 16 }, createStop);
    const ended = [];
    for (const { signal, abort } of stops) {
      const pausing = batchDelay(
        busy(1),
        clients,
        { sent: 30, waiting: 0, maxMs, signal },
        limits,
      ).then(() => true);
      endDelayIfComplete(clients, 30, limits);
      ended.push(await Promise.race([pausing, virtualClock.sleep(0).then(() => false)]));
      abort();
    }
    assert.deepEqual(ended, [...Array.from({ length: 15 }, () => true), false]);
  });
  test("is skipped if enough requests are already waiting", () =>
    batchDelay(
      busy(1),
      clientsOf({ everyMs: 2, staysMs: 80 }),
      { sent: 30, waiting: 30, maxMs, signal },
      limits,
    ));
});
