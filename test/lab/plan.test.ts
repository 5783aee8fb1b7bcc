/**
 * The planner, against precomputed figures and against the lab; and the fast paths of
 * `lab thrifty`.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { builtIn, LabInputError } from "../../sim/lab/matrix.ts";
import { latencyOf, rankPlacements } from "../../sim/lab/plan.ts";
import { runSetting } from "../../sim/lab/run.ts";
import { defaults } from "../../sim/lab/setting.ts";
import { checkRule, rules } from "../../sim/lab/thrifty.ts";

const input = {
  matrix: builtIn,
  users: [{ region: "CA", weight: 1 }],
  candidates: ["CA", "VA", "EU", "OR"],
  sizes: [3],
  conflictShare: 0.02,
};

test("ranks CA, VA and OR first for users in California, with the loss of CA as the worst case", () => {
  const [best] = rankPlacements(input);
  assert.deepEqual(best?.placement, ["CA", "VA", "OR"]);
  assert.deepEqual(best?.now, { writeP50: 21.1, writeP99: 42.2, readP50: 21.1, readP99: 21.1 });
  // The user picks the local one of the two remaining datacenters.
  assert.equal(best?.oneDown.down, "CA");
  assert.equal(best?.oneDown.writeP50, 21.1 + 72.5);
});

test("the planner predicts the write latency that the lab simulates", async () => {
  const workload = {
    ...defaults.workload,
    keys: { kind: "conflicts", share: 0 } as const,
    clientsPerRegion: 1,
  };
  const placement = ["CA", "VA", "EU"];
  const run = await runSetting({
    ...defaults,
    matrix: builtIn,
    placement,
    protocol: "epaxos-star",
    workload,
    seconds: 2,
  });
  for (const home of placement) {
    const expected = latencyOf(
      { ...input, users: [{ region: home, weight: 1 }], conflictShare: 0 },
      placement,
      null,
    );
    assert.equal(
      run.regions.find(({ region }) => region === home)?.write?.p50.toFixed(2),
      expected.writeP50.toFixed(2),
    );
  }
});

test("invalid input is rejected", () => {
  assert.throws(() => rankPlacements({ ...input, sizes: [5] }), LabInputError);
  assert.throws(() => rankPlacements({ ...input, users: [] }), LabInputError);
  assert.throws(() => rankPlacements({ ...input, candidates: ["CA", "CA", "EU"] }), LabInputError);
});

test("of the fast paths, only followers that agree with each other after a broadcast lose a commit", () => {
  const lost = rules.filter((rule) => checkRule(rule).violations.length > 0);
  assert.deepEqual(lost, ["followers, sent to all"]);
  for (const rule of rules) assert.ok(checkRule(rule).cases > 0, rule);
});
