/** The rule of TRUNCATION step 3 for a learner. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { truncate } from "../../protocol/truncation.ts";

test("a learner does not truncate a snapshot from an epoch that it has not activated", () => {
  const truncates = (snapshotEpoch: number): boolean => {
    const records = {
      replica: { self: 2, epoch: 1 },
      chain: { links: [{ epoch: 1, voters: [1], format: 9 }] },
      progress: { executed: [[1, 50]], globalFloor: [] },
      ends: { snapshotEpoch },
    };
    return truncate({ get: (kind) => records[kind] }, () => 2).reply;
  };
  assert.deepEqual([truncates(1), truncates(2)], [true, false]);
});
