/** What `epoxy dev` and its subcommands print and leave behind when they cannot do their job. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { freeBase } from "../../support/cluster.ts";
import { runDev, temporaryFolder } from "../../support/dev-process.ts";
import { runCli } from "../api-stub.ts";

const npmStart = { npm_command: "start", npm_lifecycle_event: "start", npm_package_name: "epoxy" };

test("a process that cannot start: its last error is printed once, and the folder is deleted", async (t) => {
  const temporal = join(temporaryFolder(t), "temporal");
  writeFileSync(temporal, '#!/bin/sh\necho "a long dump"\necho "Error: the cause"\nexit 1\n', {
    mode: 0o755,
  });
  const dev = runDev(t, await freeBase(), ["--datacenters", "1"], {
    ...npmStart,
    TEMPORAL_CLI: temporal,
  });
  assert.equal(await dev.exited, 1);
  assert.deepEqual(dev.output.stderr.trimEnd().split("\n"), [
    "Starting 1 datacenter...",
    "epoxy: temporal does not start (exit code 1)",
    "  | Error: the cause",
    "To keep the full logs, run: npm start -- --data DIR",
  ]);
  assert.deepEqual(dev.folders(), []);
});

test("a port in use: the message names the user's command, and the folder is deleted", async (t) => {
  const port = await freeBase();
  const other = createServer((socket) => socket.destroy()).listen(port + 1, "127.0.0.1");
  t.after(() => other.close());
  await once(other, "listening");
  const dev = runDev(t, port, [], npmStart);
  assert.equal(await dev.exited, 1);
  assert.match(dev.output.stderr, /\(Temporal\) is in use.* npm start -- --port N\n$/);
  assert.deepEqual(dev.folders(), []);
});

test("a subcommand without a running cluster exits with 4", async () => {
  const port = await freeBase();
  const { code, stdout, stderr } = await runCli([
    "dev",
    "--port",
    `${port}`,
    "stop",
    "dc-3",
    "--json",
  ]);
  assert.deepEqual([code, JSON.parse(stdout).error.code], [4, "noCluster"]);
  assert.match(stderr, new RegExp(`no local cluster .* on --port ${port}`));
});

test("a mistyped subcommand, or an option that only applies at the start, is a usage error", async () => {
  const port = ["--port", `${await freeBase()}`];
  const [mistyped, misplaced] = await Promise.all([
    runCli(["dev", ...port, "stpo"]),
    runCli(["dev", "--data", "x", "add", ...port]),
  ]);
  assert.deepEqual([mistyped.code, misplaced.code], [2, 2]);
  assert.match(mistyped.stderr, /Did you mean stop\?/);
  assert.match(misplaced.stderr, /--data only applies when a cluster starts/);
});
