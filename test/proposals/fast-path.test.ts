/**
 * Step 18 of spec/PROPOSAL.md: how long the owner waits for a fast quorum. Round trips in
 * milliseconds, of real regions.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { fastPathDeadlineMs, isFastPathNear } from "../../proposals/write/fast-path.ts";

describe("the owner waits for a fast quorum", () => {
  const cases = [
    {
      name: "in Virginia while Europe is due soon",
      elapsedMs: 59.9,
      awaitedMs: [70.5],
      missing: 1,
      slowMs: 59.9,
      expected: true,
    },
    {
      name: "not in California, where Europe is too far",
      elapsedMs: 59.9,
      awaitedMs: [141.2],
      missing: 1,
      slowMs: 59.9,
      expected: false,
    },
    {
      name: "not when all have replied",
      elapsedMs: 10,
      awaitedMs: [],
      missing: 1,
      slowMs: 60,
      expected: false,
    },
    {
      name: "not if the farthest voter that it needs is too far",
      elapsedMs: 60,
      awaitedMs: [200, 70],
      missing: 2,
      slowMs: 60,
      expected: false,
    },
    {
      name: "however far the voters are that it does not need",
      elapsedMs: 60,
      awaitedMs: [200, 70],
      missing: 1,
      slowMs: 60,
      expected: true,
    },
    {
      name: "not for as long as the slow path would take",
      elapsedMs: 60,
      awaitedMs: [120],
      missing: 1,
      slowMs: 60,
      expected: false,
    },
    {
      name: "not in Europe, where California is as far as two rounds",
      elapsedMs: 71,
      awaitedMs: [141.2],
      missing: 1,
      slowMs: 70.5,
      expected: false,
    },
    {
      name: "if that takes a quarter of a round trip longer",
      elapsedMs: 60,
      awaitedMs: [75],
      missing: 1,
      slowMs: 60,
      expected: true,
    },
    {
      name: "not in California for Japan, which would save little time",
      elapsedMs: 60,
      awaitedMs: [112],
      missing: 1,
      slowMs: 60,
      expected: false,
    },
  ];
  for (const { name, expected, ...outlook } of cases)
    test(name, () => assert.equal(isFastPathNear(outlook), expected));

  test("until a deadline that is derived from the round-trip times", () => {
    assert.equal(fastPathDeadlineMs([60, 70], 60), 10 + 1.25 * 70);
    assert.equal(fastPathDeadlineMs([60, 141], 60), 10 + 1.25 * 120);
    assert.equal(fastPathDeadlineMs([], 0), 10);
  });
});
