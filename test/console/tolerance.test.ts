import assert from "node:assert/strict";
import { test } from "node:test";
import { workflowLinkOf } from "../../console/screens/datacenters/datacenters.ts";
import { forecastOf } from "../../console/screens/datacenters/tolerance.ts";

/**
 * One letter for each datacenter, with ids from 1: a voter that is up, down or exiting the cluster,
 * or a learner.
 */
const clusterOf = (letters: string) =>
  [...letters].map((letter, i) => ({
    id: i + 1,
    status: letter === "x" ? "leaving" : "active",
    votes: letter !== "l",
    condition: letter === "d" ? ("down" as const) : ("up" as const),
  }));

for (const [what, letters, removes, addsVoter, spares, warning] of [
  ["adding a fourth voter", "uuu", null, true, [1, 1], /odd number/],
  ["adding a fifth voter", "uuuu", null, true, [1, 2], null],
  ["adding a learner", "uuu", null, false, [1, 1], null],
  ["removing a learner", "uuul", 4, false, [1, 1], null],
  [
    "removing one of three",
    "uuu",
    3,
    false,
    [1, 0],
    /lowers the fault tolerance.*stops all writes/,
  ],
  [
    "removing one of four while another is leaving",
    "uuux",
    3,
    false,
    [1, 0],
    /lowers the fault tolerance/,
  ],
  ["removing the voter that is down", "uud", 3, false, [0, 0], null],
  ["removing a voter while another is down", "uud", 2, false, [0, -1], /lose the quorum/],
  ["replacing the voter that is down", "uud", 3, true, [0, 1], null],
  ["removing the only voter", "ul", 1, false, [0, -1], /only voter/],
  ["replacing a voter without a quorum", "udd", 3, true, [-1, 0], /has no quorum/],
] as const)
  test(`predicts the fault tolerance when ${what}`, () => {
    const forecast = forecastOf(clusterOf(letters), { removes, addsVoter });
    assert.deepEqual([forecast.before.spare, forecast.after.spare], spares);
    assert.match(forecast.warning?.text ?? "", warning ?? /^$/);
  });

test("only http and https addresses become links to Temporal", () => {
  const links = ["https://temporal/x", "javascript:void 0", "//temporal", null].map((workflowUrl) =>
    workflowLinkOf({ workflowUrl }),
  );
  assert.deepEqual(links, ["https://temporal/x", null, null, null]);
});
