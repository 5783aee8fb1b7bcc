/** Records that are predicted to be absent without a read: store/miss-predictor.ts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createMissPredictor } from "../../store/miss-predictor.ts";

test("predicts a miss after 32 consecutive misses of a kind, until the next hit", () => {
  const absences = createMissPredictor();
  for (let i = 0; i < 32; i++) {
    assert.equal(absences.predictsMiss("value"), false);
    absences.observe("value", false);
  }
  assert.equal(absences.predictsMiss("value"), true);
  assert.equal(absences.predictsMiss("index"), false, "each kind for itself");
  absences.observe("value", true);
  assert.equal(absences.predictsMiss("value"), false);
});

test("never predicts a miss for the replica record", () => {
  const absences = createMissPredictor();
  for (let i = 0; i < 100; i++) absences.observe("replica", false);
  assert.equal(absences.predictsMiss("replica"), false);
});
