/** One short run of `npm run faults -- clients`. Only the campaign has bounds on the pauses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withoutGo, withoutPython } from "../../clients/toolchains.ts";
import { seed } from "../../support/seed.ts";
import { scaled } from "../../support/wait.ts";
import { faults } from "./faults.ts";
import { type FaultName, runClients } from "./run.ts";

test("the three clients keep their promises through every fault", {
  skip: withoutPython || withoutGo,
  timeout: scaled(900_000),
}, async (t) => {
  const all = Object.keys(faults) as FaultName[];
  const plan = { seed: `${seed}`, faults: all, faultMs: 0, endpoints: 4 };
  const { violations, rows } = await runClients(t, plan);
  assert.deepEqual(violations, []);
  assert.equal(rows.length, 3 * all.length);
});
