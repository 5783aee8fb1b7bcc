/** How a client spares a server that refuses. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createThrottle } from "../../epoxy-client/src/transport/throttle.ts";

type Second = { answered: number; refused: number; heldBack: number };

/**
 * A server that serves this many requests a second, one at a time, and sheds load when as many are
 * queued. The counts are per second.
 */
function run({
  requestsPerSecond,
  responsesPerSecond,
}: {
  requestsPerSecond: readonly number[];
  responsesPerSecond: number;
}): Second[] {
  const state = { ms: 0 };
  const throttle = createThrottle(() => state.ms);
  const waiting: { end(isRefused: boolean): void }[] = [];
  return requestsPerSecond.map((requested, second) => {
    const of = { answered: 0, refused: 0, heldBack: 0 };
    for (let ms = 0; ms < 1_000; ms++) {
      state.ms = second * 1_000 + ms;
      const due = (perSecond: number) =>
        Math.floor(((ms + 1) * perSecond) / 1_000) - Math.floor((ms * perSecond) / 1_000);
      for (const sent of waiting.splice(0, due(responsesPerSecond))) {
        sent.end(false);
        of.answered++;
      }
      for (let i = 0; i < due(requested); i++) {
        const sent = throttle.begin();
        if (sent === null) of.heldBack++;
        else if (waiting.length < responsesPerSecond) waiting.push(sent);
        else {
          sent.end(true);
          of.refused++;
        }
      }
    }
    return of;
  });
}

describe("a client", () => {
  test("sends everything while nothing is refused", () => {
    const seconds = run({ requestsPerSecond: Array(5).fill(1_000), responsesPerSecond: 1_000 });
    assert.deepEqual(
      seconds.map(({ heldBack }) => heldBack),
      [0, 0, 0, 0, 0],
    );
  });
  test("keeps an overloaded server at full capacity with few rejected requests", () => {
    const seconds = run({
      requestsPerSecond: Array(20).fill(4_000),
      responsesPerSecond: 1_000,
    }).slice(2);
    for (const { answered: responded, refused } of seconds) {
      assert.equal(responded, 1_000);
      assert.ok(refused < 100, `${refused} refused in a second`);
    }
  });
  test("sends everything again within two seconds after capacity returns", () => {
    const seconds = run({
      requestsPerSecond: [4_000, 4_000, 4_000, 500, 500, 500, 500, 500],
      responsesPerSecond: 1_000,
    });
    assert.deepEqual(
      seconds.slice(5).map(({ heldBack }) => heldBack),
      [0, 0, 0],
    );
  });
  test("keeps probing a server that refuses everything", () => {
    const seconds = run({ requestsPerSecond: Array(10).fill(1_000), responsesPerSecond: 0 }).slice(
      2,
    );
    for (const { refused } of seconds)
      assert.ok(refused > 0 && refused < 30, `${refused} refused in a second`);
  });
  test("does not throttle after only a few rejections", () => {
    const throttle = createThrottle(() => 0);
    for (let i = 0; i < 7; i++) throttle.begin()?.end(true);
    assert.notEqual(throttle.begin(), null);
  });
});
