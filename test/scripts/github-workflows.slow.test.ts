/** Only GitHub can run the workflows of .github/, so actionlint checks their syntax, expressions and scripts. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { findActionlint } from "../../scripts/tools.mjs";
import { steps } from "../release/steps.ts";
import { repository } from "../support/doc-blocks.ts";

const folder = join(repository, ".github", "workflows");
const actionlint = findActionlint();

test("actionlint accepts every workflow", { skip: actionlint === null && "actionlint is not installed" }, () => {
  const { status, stdout, stderr } = spawnSync(actionlint, readdirSync(folder), { cwd: folder, encoding: "utf8" });
  assert.equal(status, 0, stdout + stderr);
});

test("the nightly workflow runs every campaign of a release that needs neither Citus nor root", () => {
  const leftOut = ["processes-citus", "torture"];
  const { jobs } = parse(readFileSync(join(folder, "nightly.yml"), "utf8"));
  assert.deepEqual(
    jobs.campaign.strategy.matrix.step,
    steps.filter((step) => "runs" in step && !leftOut.includes(step.name)).map(({ name }) => name),
  );
});
