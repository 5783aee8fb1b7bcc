/** A real Temporal dev server for workflow tests. */
import { mkdirSync, writeFileSync } from "node:fs";
import { historyToJSON } from "@temporalio/common/lib/proto-utils.js";
import { TestWorkflowEnvironment } from "@temporalio/testing";
import { DefaultLogger, Runtime } from "@temporalio/worker";
import { findTemporal, noTelemetry } from "../../../scripts/tools.mjs";
import { searchAttributes } from "../../../workflows/messages.ts";

export function temporalCli(): string {
  const found = findTemporal();
  if (found === null)
    throw new Error("no Temporal CLI: run `npm run setup`, or set TEMPORAL_CLI to its path");
  return found;
}

let installed = false;

export async function startTemporal(): Promise<TestWorkflowEnvironment> {
  // Failing activities are what these tests are about; each would log thirty lines.
  if (!installed)
    Runtime.install({ logger: new DefaultLogger("ERROR", () => undefined), shutdownSignals: [] });
  installed = true;
  // The server inherits this environment, and `createLocal` takes no other.
  Object.assign(process.env, noTelemetry);
  return TestWorkflowEnvironment.createLocal({
    server: {
      executable: { type: "existing-path", path: temporalCli() },
      searchAttributes: Object.values(searchAttributes),
      extraArgs: ["--log-level", "never"],
    },
  });
}

/**
 * Keeps the events of a workflow's first run as test/histories/SHAPE.json, when RECORD_HISTORIES is
 * set: one a line, without what names the machine.
 */
export async function recordHistory(
  temporal: TestWorkflowEnvironment,
  shape: string,
  workflowId: string,
  runId?: string,
): Promise<void> {
  const env = process.env as { RECORD_HISTORIES?: string };
  if (env.RECORD_HISTORIES === undefined) return;
  const history = await temporal.client.workflow.getHandle(workflowId, runId).fetchHistory();
  const reported = historyToJSON(history)
    .replace(/"identity": "[^"]*"/g, '"identity": "recorded"')
    .replace(/\d+@[\w.-]+/g, "recorded")
    .replace(/"stackTrace": "(?:[^"\\]|\\.)*"/g, '"stackTrace": ""');
  const folder = new URL("../../histories/", import.meta.url);
  mkdirSync(folder, { recursive: true });
  const { events } = JSON.parse(reported) as { readonly events: readonly unknown[] };
  writeFileSync(
    new URL(`${shape}.json`, folder),
    `{"events":[\n${events.map((event) => JSON.stringify(event)).join(",\n")}\n]}\n`,
  );
}
