/** When a datacenter's outage is excused, and how its recovery time is measured. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Operation } from "../../../sim/checker/history.ts";
import { figuresOf } from "./figures.ts";

/** Seconds after the start. */
const second = (s: number) => startedMs + 1_000 * s;
const startedMs = performance.now();
const startedNs = process.hrtime.bigint();
const completedAt = (s: number): Operation => {
  const ns = startedNs + BigInt(s) * 1_000_000_000n;
  return {
    client: "dc-1.0",
    op: "get",
    key: "k",
    status: "ok",
    result: { value: null, version: 0 },
    startNs: ns,
    endNs: ns,
  };
};
const fault = (at: number[], from: number, to: number) => ({
  name: "fault",
  at,
  fromMs: second(from),
  toMs: second(to),
});

for (const { name, responses, faults, outage, back } of [
  { name: "nothing wrong anywhere", responses: [1, 2, 9], faults: [], outage: 7, back: 0 },
  {
    name: "a fault elsewhere excuses nobody",
    responses: [1, 9],
    faults: [fault([2], 2, 8)],
    outage: 8,
    back: 0,
  },
  {
    name: "one of its own excuses it until its end",
    responses: [1, 9],
    faults: [fault([1], 2, 5)],
    outage: 1,
    back: 4,
  },
  {
    name: "an outage before its own fault counts",
    responses: [1],
    faults: [fault([1], 7, 10)],
    outage: 6,
    back: 0,
  },
  {
    name: "each of two is returned from by itself",
    responses: [1, 10],
    faults: [fault([1], 2, 3), fault([1, 2], 5, 9)],
    outage: 1,
    back: 2,
  },
])
  test(name, () => {
    const moments = {
      startedMs,
      faultsFromMs: startedMs,
      healFromMs: second(10),
      endMs: second(10),
    };
    const figures = figuresOf(responses.map(completedAt), moments, [1, 2, 3], faults);
    const seconds = [figures.longestOutageMs["dc-1"], figures.longestReturnMs["dc-1"]].map((ms) =>
      Math.round((ms ?? 0) / 1_000),
    );
    assert.deepEqual(seconds, [outage, back]);
  });
