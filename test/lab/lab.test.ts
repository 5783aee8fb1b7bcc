/**
 * The lab's predictable latencies, its safety check, and its input. conflicts.slow.test.ts has the
 * runs with conflicts.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { builtIn, LabInputError, parseMatrix, roundTripMs } from "../../sim/lab/matrix.ts";
import { quorumMs } from "../../sim/lab/plan.ts";
import type { LabReport } from "../../sim/lab/report.ts";
import { runSetting } from "../../sim/lab/run.ts";
import { checkOrders, checkRealTime } from "../../sim/lab/safety-check.ts";
import type { Operation, ProtocolName } from "../../sim/lab/setting.ts";
import { five, setting } from "./short-run.ts";

function assertWrites(report: LabReport, expected: (region: string) => number): void {
  for (const { region, write, operations } of report.regions) {
    assert.ok(operations > 0, region);
    assert.ok(
      write !== null && Math.abs(write.p50 - expected(region)) < 0.01,
      `${region}: ${write?.p50}, not ${expected(region)}`,
    );
  }
}

describe("without conflicts a write takes the round trip to the quorum", () => {
  const sizes: Partial<Record<ProtocolName, number>> = {
    "epaxos-star": 3,
    "epaxos-optimized": 3,
    "epaxos-basic": 4,
    "epaxos-toq": 4,
    "atlas-f1": 3,
    "atlas-f2": 4,
    "tempo-f1": 3,
    "tempo-f2": 4,
    accord: 4,
  };
  for (const [protocol, size] of Object.entries(sizes)) {
    test(`${protocol}: ${size} of 5`, async () => {
      const report = await runSetting(setting(protocol as ProtocolName, 0));
      assertWrites(report, (region) => quorumMs(builtIn, region, five, size));
      assert.equal(report.fastShare, 1);
      assert.equal(report.unanswered, 0);
    });
  }

  test("multi-paxos: to the leader and from there to a majority", async () => {
    const report = await runSetting(setting("multi-paxos", 0, { leader: 1 }));
    assertWrites(
      report,
      (region) => roundTripMs(builtIn, region, "VA") + quorumMs(builtIn, "VA", five, 3),
    );
  });

  test("epaxos-star: 2 of 3, and with one down the two that are left", async () => {
    const three = { placement: ["CA", "VA", "EU"] };
    assertWrites(await runSetting(setting("epaxos-star", 0, three)), (region) =>
      quorumMs(builtIn, region, three.placement, 2),
    );
    const down = await runSetting(setting("epaxos-star", 0, { ...three, down: 0 }));
    assertWrites(down, () => roundTripMs(builtIn, "VA", "EU"));
  });
});

test("a hot key that is written in one datacenter takes the round trip to it, and one to its quorum", async () => {
  const placement = ["CA", "VA", "EU"];
  const report = await runSetting(setting("epaxos-star", 1, { placement, hotKeyAt: 1 }));
  assertWrites(
    report,
    (region) => roundTripMs(builtIn, region, "VA") + quorumMs(builtIn, "VA", placement, 2),
  );
  assert.equal(report.fastShare, 1);
});

test("a linearizable read of the shipped protocol takes the round trip to a majority", async () => {
  const workload = { ...setting("epaxos-star", 0).workload, readShare: 1 };
  const report = await runSetting(setting("epaxos-star", 0, { workload }));
  for (const { region, read } of report.regions)
    assert.equal(read?.p50.toFixed(1), quorumMs(builtIn, region, five, 3).toFixed(1));
});

describe("the safety check", () => {
  const operation = (
    startMs: number,
    endMs: number,
    version: number,
    isRead: boolean,
  ): Operation => ({
    number: startMs,
    datacenter: 0,
    key: "k",
    isRead,
    startMs,
    commitMs: endMs,
    endMs,
    version,
    path: "fast",
    chain: 1,
  });
  test("detects two write orders of one key", () => {
    assert.equal(checkOrders([new Map([["k", [1, 2]]]), new Map([["k", [2, 1]]])]).length, 1);
    assert.deepEqual(checkOrders([new Map([["k", [1, 2]]]), new Map([["k", [1]]])]), []);
  });
  test("detects a stale read", () => {
    assert.equal(checkRealTime([operation(0, 10, 1, false), operation(20, 30, 0, true)]).length, 1);
    assert.deepEqual(checkRealTime([operation(0, 25, 1, false), operation(20, 30, 0, true)]), []);
  });
});

test("parses nested and flat region matrices, and requires nesting for names with hyphens", () => {
  const matrix = parseMatrix(
    '{"us-east-1": {"us-east-1": 2, "eu-west-1": 70}, "eu-west-1": {"us-east-1": 70}, "paris-lima": 180.5}',
  );
  assert.deepEqual(matrix.regions, ["us-east-1", "eu-west-1", "paris", "lima"]);
  assert.deepEqual(
    [
      roundTripMs(matrix, "eu-west-1", "us-east-1"),
      roundTripMs(matrix, "lima", "paris"),
      roundTripMs(matrix, "lima", "lima"),
    ],
    [70, 180.5, 0],
  );
  assert.throws(
    () => roundTripMs(matrix, "lima", "us-east-1"),
    /no round trip between lima and us-east-1/,
  );
  assert.throws(
    () => parseMatrix('{"us-east-1-eu-west-1": 70}'),
    /regions with hyphens are written \{"us-east-1": \{"eu-west-1": 70\}\}/,
  );
  for (const both of [
    '{"a-b": 220, "b-a": 90}',
    '{"a": {"b": 220}, "b": {"a": 90}}',
    '{"a-b": 220, "a": {"b": 90}}',
  ])
    assert.throws(
      () => parseMatrix(both),
      /the round trip between [ab] and [ab] is given as 220 and as 90/,
    );
});

test("a pair measured from both ends has two figures, each for its own direction", () => {
  for (const text of [
    '{"a-b": 220.3, "b-a": 219.1}',
    '{"a": {"a": 1.9, "b": 220.3}, "b": {"a": 219.1, "b": 2.2}}',
  ]) {
    const matrix = parseMatrix(text);
    assert.deepEqual(
      [roundTripMs(matrix, "a", "b"), roundTripMs(matrix, "b", "a")],
      [220.3, 219.1],
    );
  }
});

test("an invalid setting is rejected with an explanation", async () => {
  await assert.rejects(
    runSetting(setting("atlas-f2", 0, { placement: ["CA", "VA", "EU"] })),
    LabInputError,
  );
  await assert.rejects(runSetting(setting("tempo-f1", 0, { down: 1 })), LabInputError);
  await assert.rejects(
    runSetting(setting("epaxos-star", 1, { down: 1, hotKeyAt: 1 })),
    /hot key's datacenter is down/,
  );
  const workload = {
    ...setting("epaxos-star", 0).workload,
    keys: { kind: "zipf", exponent: 1, count: 10 } as const,
  };
  await assert.rejects(
    runSetting(setting("epaxos-star", 0, { workload, hotKeyAt: 1 })),
    /no single hot key/,
  );
  assert.throws(() => parseMatrix('{"a-b": -1}'), /a-b must be milliseconds/);
  assert.throws(() => parseMatrix('{"ab": 1}'), /two regions/);
});
