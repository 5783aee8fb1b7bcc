/** No Temporal or Citus that the project starts, deploys or documents reports to its maker. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { layoutOf } from "../../cli/dev/layout.ts";
import { temporalSpec } from "../../cli/dev/processes.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { temporalVersion } from "../../scripts/setup/programs.mjs";
import { configFolder } from "../support/certificates.ts";
import { textOf } from "../support/doc-blocks.ts";

const NO_NEWS = "--ui-disable-news-fetch";

function filesWith(pattern, ...paths) {
  const words = ["grep", "--files-with-matches", "--extended-regexp", pattern, "--", ...paths];
  return execFileSync("git", words, { cwd: packageRoot, encoding: "utf8" }).trim().split("\n");
}

test("epoxy dev turns off Temporal's version check, and the UI's news feed if the CLI has one", (t) => {
  const { folder, write } = configFolder(t, {});
  const layout = layoutOf({ datacenters: 1, learners: 0, servers: 1, port: 7_100 }, folder);
  const temporal = join(folder, "temporal");
  for (const flag of ["--ui-port", NO_NEWS]) {
    write({ temporal: `#!/bin/sh\n[ "$*" = "server start-dev --help" ] && echo "  ${flag}"` });
    chmodSync(temporal, 0o755);
    const { args, env } = temporalSpec({ temporal, epoxy: "" }, layout, {});
    assert.equal(env.TEMPORAL_VERSION_CHECK_DISABLED, "1");
    assert.equal(args.includes(NO_NEWS), flag === NO_NEWS);
  }
});

test("every file that starts Temporal turns off its version check", () => {
  const files = filesWith("start-dev|TestWorkflowEnvironment\\.create", ":!CHANGELOG.md");
  const isOff = /TEMPORAL_VERSION_CHECK_DISABLED(=1 |: "1"|, value: "1")|noTelemetry/;
  assert.deepEqual(
    files.filter((file) => !isOff.test(textOf(file))),
    [],
  );
});

test("the images' Temporal has no news feed, or it is turned off", () => {
  const [major, minor] = temporalVersion.split(".").map(Number);
  for (const file of filesWith("start-dev", "deploy"))
    assert.equal(textOf(file).includes(NO_NEWS), major > 1 || minor >= 8, file);
});

test("every file that loads Citus turns off its usage statistics", () => {
  for (const file of filesWith("shared_preload_libraries.{1,4}citus"))
    assert.match(textOf(file), /citus\.enable_statistics_collection\W+off/, file);
});
