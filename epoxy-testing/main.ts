#!/usr/bin/env node
/** The command `epoxy-testing`: `epoxy dev --memory` without the server's dependencies. */
import { parseArgs } from "node:util";
import { devMemory } from "../cli/commands/dev-memory.ts";
import { exit, UsageError } from "../cli/exit.ts";

const USAGE = `Usage: epoxy-testing [--port P] [--json]

Runs one Epoxy server that keeps nothing, for tests, as epoxy dev --memory does.

  --port P  serve on P+10 (default 7100), or on a free port with 0
  --json    print one line of JSON when the server is up`;

function readOptions() {
  try {
    const flag = { type: "boolean" } as const;
    return parseArgs({ options: { port: { type: "string" }, json: flag, help: flag } }).values;
  } catch (error) {
    throw new UsageError(`${(error as Error).message}\n\n${USAGE}`);
  }
}

try {
  const options = readOptions();
  if (options.help === true) console.log(USAGE);
  else await devMemory(options, (url) => `curl ${url}/v1/cluster`);
} catch (error) {
  console.error(`epoxy-testing: ${(error as Error).message}`);
  process.exitCode = error instanceof UsageError ? exit.usage : exit.error;
}
