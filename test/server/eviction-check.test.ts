import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { createEvictionCheck } from "../../server/store/eviction-check.ts";

function watched() {
  const state = { scans: [], suspension: null };
  const check = createEvictionCheck({
    scanStore: () => new Promise((resolve, reject) => state.scans.push({ resolve, reject })),
    setUnsafeStore: (reason) => Object.assign(state, { suspension: reason }),
    onFailure: () => {},
  });
  const endScan = (how: "resolve" | "reject") => setImmediate(state.scans.shift()[how]());
  return { state, check, endScan };
}

test("INTEGRITY 3: a rise of evicted_keys starts one scan, and suspends nothing", async () => {
  const { state, check, endScan } = watched();
  check(null, { count: 5, isEnabled: false });
  assert.deepEqual([state.scans.length, state.suspension], [1, null]);
  await endScan("resolve");
  for (const count of [5, 0]) check(null, { count, isEnabled: false });
  assert.equal(state.scans.length, 0);
});

test("INTEGRITY 3: an evicting policy suspends voting until a later scan has succeeded", async () => {
  const { state, check, endScan } = watched();
  check(null, { count: 1, isEnabled: false });
  check("it evicts", { count: 1, isEnabled: true });
  for (const how of ["resolve", "reject", "resolve"]) {
    check(null, { count: 0, isEnabled: false });
    assert.match(state.suspension, /once it has scanned its store/);
    await endScan(how);
  }
  assert.equal(state.suspension, null);
});
