/** The source files that run scenario.js in a user's project. */
import assert from "node:assert/strict";
import { transformSync } from "esbuild";
import { blocksOf, textOf } from "../support/doc-blocks.ts";
import type { Servers } from "./servers.ts";

const scenario = textOf("test/runtimes/scenario.js");

/** `run.mjs` and `run.cjs` export `run()`, which runs the scenario under both package names. */
export function scenarioFiles(servers: Servers): Record<string, string> {
  const run = `() => runScenario(first, second, ${JSON.stringify(servers)})`;
  return {
    "scenario.mjs": scenario,
    "scenario.cjs": transformSync(scenario, { format: "cjs" }).code,
    "run.mjs": `
      import * as first from "epoxy-client";
      import * as second from "epoxy/client";
      import { runScenario } from "./scenario.mjs";
      export const run = ${run};`,
    "run.cjs": `
      const first = require("epoxy-client");
      const second = require("epoxy/client");
      const { runScenario } = require("./scenario.cjs");
      exports.run = ${run};`,
  };
}

/** The code block of docs/typescript.md that contains this text. */
export function documented(text: string): string {
  const block = blocksOf("docs/typescript.md").find((each) => each.text.includes(text));
  assert.ok(block !== undefined, `docs/typescript.md has no block with ${text}`);
  return block.text;
}
