import assert from "node:assert/strict";
import { test } from "node:test";
import { GAP_MS, NO_HISTORY, WINDOW_MS, withSample } from "../../console/core/traffic.ts";

type Poll = {
  ms: number;
  writes: number;
  atMs?: number;
  process?: string;
  servers?: number;
  clusterId?: string;
};

/** Every write takes 10 to 20 ms, and there are two reads for each. */
function samplesAfter(polls: readonly Poll[]) {
  let history = NO_HISTORY;
  for (const { ms, writes, atMs = ms, process = "a", servers = 1, clusterId = "c" } of polls) {
    const figures = {
      reads: 2 * writes,
      latency: { upToSeconds: [0.01, 0.02], counts: [0, writes, 0] },
    };
    const own = { process, atMs, figures, processes: Array(servers).fill({ name: "server 1" }) };
    history = JSON.parse(JSON.stringify(withSample(history, clusterId, [{ id: 1, own }], ms)));
  }
  return history.samples;
}
const writesAfter = (...polls: Poll[]) => samplesAfter(polls).map(({ rates }) => rates[1]?.writes);
const first = { ms: 0, writes: 100 };
const second = { ms: 2_000, writes: 120 };

test("two reports give rates and percentiles", () => {
  const { writes, reads, p50, p99 } = samplesAfter([first, second])[1].rates[1];
  assert.deepEqual([writes, reads, p50.toFixed(1), p99.toFixed(1)], [10, 20, "15.0", "19.9"]);
  assert.equal(samplesAfter([first, { ...second, writes: 100 }])[1].rates[1].p50, null);
});

test("a cached report keeps its rate, and there is none after a restart or a long pause", () => {
  assert.deepEqual(writesAfter(first, second, { ms: 2_500, atMs: 2_000, writes: 120 }), [
    undefined,
    10,
    10,
  ]);
  assert.deepEqual(writesAfter(first, second, { ms: 4_000, writes: 1, process: "b" }), [
    undefined,
    10,
    undefined,
  ]);
  assert.deepEqual(writesAfter(first, { ms: GAP_MS + 1, writes: 500 }), [undefined, undefined]);
});

test("the servers behind a load balancer are added up", () => {
  const polls = [
    first,
    { ms: 1_000, writes: 0, process: "b" },
    second,
    { ms: 3_000, writes: 10, process: "b" },
  ];
  assert.equal(writesAfter(...polls.map((poll) => ({ ...poll, servers: 2 }))).at(-1), 15);
});

test("old samples are dropped, and so are those of another cluster", () => {
  assert.equal(samplesAfter([first, second, { ms: WINDOW_MS + 1, writes: 0 }]).length, 2);
  assert.equal(samplesAfter([first, { ...second, clusterId: "d" }]).length, 1);
});
