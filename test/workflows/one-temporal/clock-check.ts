/** A bootstrap checks the clock against Temporal's, if Temporal is reachable. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../server/clock.ts";
import { refuseWrongClock } from "../../../server/temporal/clock-check.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import { temporal } from "../support/coordinator.ts";

const DAY_MS = 24 * 3_600_000;

test("bootstrap is refused if the clock differs from Temporal's, and the check leaves nothing in Temporal", async () => {
  const warnings: string[] = [];
  const quiet = () => {};
  const log = {
    debug: quiet,
    info: quiet,
    warn: (_: object, text: string) => void warnings.push(text),
    error: quiet,
  };
  const begin = (address: string, aheadMs: number) =>
    refuseWrongClock(
      { cluster: "new", address, namespace: null },
      { ...systemClock, wallMs: () => Date.now() + aheadMs },
      log,
    );
  await begin(temporal.address, 0);
  await assert.rejects(
    begin(temporal.address, 10 * DAY_MS),
    /clock says 2\S+Z and Temporal's 2\S+Z: correct the wrong one/,
  );
  await assert.rejects(begin(temporal.address, -DAY_MS), { code: "badRequest" });
  assert.deepEqual(warnings, []);
  await eventually("nothing of it is left", hangTimeoutMs, async () => {
    for await (const _ of temporal.client.workflow.list()) return false;
    return true;
  });
  await begin("127.0.0.1:1", 10 * DAY_MS);
  assert.match(warnings.join(), /this machine's clock could not be checked/);
});
