/**
 * `npm run bench -- instructions` with tiny counts. It profiles, since valgrind would take minutes
 * only to start the servers.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { workloads } from "../../bench/instructions/counted/workloads.ts";
import { runNode } from "../support/run-node.ts";

test("every workload runs through three datacenters in lockstep, reaches a watcher, and leaves a profile", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-profiles-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const { code, output } = await runNode([
    "bench/instructions.ts",
    "--scale=0.02",
    "--watch",
    `--profile=${folder}`,
  ]);
  assert.equal(code, 0, output);
  for (const { name } of workloads)
    assert.ok(
      JSON.parse(readFileSync(join(folder, `${name}.cpuprofile`), "utf8")).nodes.length > 0,
      name,
    );
});

test("an unknown workload and a scale out of range are refused", async () => {
  for (const [option, text] of [
    ["--only=writes", /no workload "writes"; there are crowd, write, read, batch/],
    ["--scale=0", /--scale must be a number above 0/],
  ] as const) {
    const { code, output } = await runNode(["bench/instructions.ts", option]);
    assert.equal(code, 2, output);
    assert.match(output, text);
  }
});
