import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { DefaultLogger, Runtime, Worker } from "@temporalio/worker";
import { workflowBundle } from "../../server/temporal/workflow-bundle.ts";

const histories = new URL("../histories/", import.meta.url);

// A running workflow outlives the code it started on. Each of these histories runs a branch of
// workflows/ that no other one does. New ones: RECORD_HISTORIES=1 node --import tsx --test
// test/workflows/one-temporal/takeover.ts Keep the one that shows your change, and restore the
// others. A file continued-COMMIT.json begins with the state that this commit passed to a next run.
test("recorded histories replay", async (t) => {
  Runtime.install({ logger: new DefaultLogger("ERROR", () => undefined), shutdownSignals: [] });
  const bundle = await workflowBundle();
  const files = readdirSync(histories).filter((file) => file.endsWith(".json"));
  assert.ok(files.length > 0);
  const recorded = files.map((file) => ({
    workflowId: file,
    history: JSON.parse(readFileSync(new URL(file, histories), "utf8")),
  }));
  const results = new Map();
  for await (const result of Worker.runReplayHistories({ workflowBundle: bundle }, recorded))
    results.set(result.workflowId, result);
  for (const file of files) await t.test(file, () => assert.ifError(results.get(file).error));
});
