import assert from "node:assert/strict";
import { test } from "node:test";
import { reconfigurationSoon } from "../../server/routes/reconfiguration.ts";

test("a failed query of the coordinator is unknown, and is logged: an outage at debug level, and a bug as a warning", async () => {
  const levels = [];
  const log = { debug: () => levels.push("debug"), warn: () => levels.push("warn") };
  const clock = { after: () => () => {}, sleep: () => new Promise(() => {}) };
  for (const error of [new Error("ECONNREFUSED"), new TypeError("undefined is not a function")])
    assert.equal(
      await reconfigurationSoon({ log, clock, reconfiguration: () => Promise.reject(error) }),
      null,
    );
  assert.deepEqual(levels, ["debug", "warn"]);
});
