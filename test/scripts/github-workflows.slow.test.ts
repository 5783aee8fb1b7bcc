/**
 * Checks the workflows of .github/: their syntax, expressions and scripts with actionlint, and that
 * they leave nothing out.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { findActionlint, findShellCheck } from "../../scripts/tools.mjs";
import { steps } from "../release/steps.ts";
import { repository } from "../support/doc-blocks.ts";

const folder = join(repository, ".github", "workflows");
const actionlint = findActionlint();

test("actionlint accepts every workflow", {
  skip: actionlint === null && "actionlint is not installed",
}, () => {
  // By itself, actionlint finds ShellCheck only on PATH.
  const args = [`-shellcheck=${findShellCheck() ?? ""}`, ...readdirSync(folder)];
  const { status, stdout, stderr } = spawnSync(actionlint, args, {
    cwd: folder,
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout + stderr);
});

test("the jobs of CI run the static checks, the quick tests and every shard of the slow ones", () => {
  const { jobs } = parse(readFileSync(join(folder, "ci.yml"), "utf8"));
  assert.equal(jobs.static.steps.at(-1).run, "npm test -- static");
  assert.equal(jobs.fast.steps.at(-1).run, "npm test -- unit");
  assert.match(
    jobs.slow.steps.at(-1).run,
    /^npm run test:slow -- --shard=\$\{\{ matrix\.shard \}\}$/,
  );
  const { shard } = jobs.slow.strategy.matrix;
  assert.deepEqual(
    shard,
    shard.map((_, i) => `${i + 1}/${shard.length}`),
  );
});

test("a release builds each image natively, needs no secret, and does not wait for npm", () => {
  const text = readFileSync(join(folder, "release.yml"), "utf8");
  const { npm, ...others } = parse(text).jobs;
  const builds = Object.values(others).flatMap((job) => {
    const architecture = /--arch (\S+)/.exec(JSON.stringify(job.steps))?.[1];
    return architecture === undefined ? [] : [`${architecture} on ${job["runs-on"]}`];
  });
  assert.deepEqual(builds, ["arm64 on ubuntu-24.04-arm", "amd64 on ubuntu-24.04"]);
  assert.doesNotMatch(text, /secrets\./);
  assert.equal(npm.permissions["id-token"], "write");
  assert.equal(npm.needs, "publish");
  assert.match(others.publish.steps.at(-1).run, /gh release create/);
  assert.doesNotMatch(JSON.stringify(others), /--npm-registry|id-token/);
});

test("the nightly workflow repeats every campaign of a release that does not need Citus", () => {
  const { jobs } = parse(readFileSync(join(folder, "nightly.yml"), "utf8"));
  const campaigns = steps.filter(
    ({ name, commands }) =>
      name !== "citus" && commands.some((command) => command.includes("SEEDS")),
  );
  const repeated = jobs.campaign.strategy.matrix.include.filter(
    ({ times, seed }) => times > 1 || seed === "release",
  );
  assert.deepEqual(
    repeated.map(({ step }) => step),
    campaigns.map(({ name }) => name),
  );
  for (const { step } of jobs.campaign.strategy.matrix.include)
    assert.ok(
      steps.some(({ name }) => name === step),
      step,
    );
});
