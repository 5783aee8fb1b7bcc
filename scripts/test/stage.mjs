// Runs `node --test` once, and reads its totals.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "../setup/run.mjs";
import { runGroup } from "./process-group.mjs";

/** @typedef {{ passed: number, failed: number, skipped: number }} Counts */

/** Only against a test that hangs, for example because of an open handle. It fails, and the next ones still run. */
const timeoutMs = 30 * 60_000 * Math.ceil(Number(process.env["EPOXY_TEST_TIMEOUT_SCALE"]) || 1);

/**
 * @param {import("./plan.mjs").Stage} stage
 * @param {string | undefined} pattern only tests whose name matches it run
 * @returns {Promise<Counts>}
 */
export async function runStage({ processes, concurrency }, pattern) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  const tap = join(folder, "results.tap");
  const options = [`--test-concurrency=${concurrency}`, `--test-timeout=${timeoutMs}`];
  // The spec reporter of Node 20 prints a line for each test that does not match.
  options.push(...(pattern === undefined ? ["--test-reporter=spec"] : ["--test-reporter=dot", `--test-name-pattern=${pattern}`]));
  options.push("--test-reporter-destination=stdout", "--test-reporter=tap", `--test-reporter-destination=${tap}`);
  try {
    const entries = processes.map((files) => entryOf(files, folder));
    const succeeded = await runGroup([process.execPath, "--import=tsx", "--test", ...options, ...entries]);
    const report = existsSync(tap) ? readFileSync(tap, "utf8") : "";
    /** @param {string} name */
    const total = (name) => Number(new RegExp(`^# ${name} (\\d+)$`, "m").exec(report)?.[1] ?? 0);
    // A run can fail without a failed test, for example in a hook of a suite. Node 22 exits with 0 then.
    const isFailed = !succeeded || /^not ok /m.test(report);
    const failed = Math.max(total("fail") + total("cancelled"), isFailed ? 1 : 0);
    // The report's own total omits skipped suites.
    const skipped = report.match(/^ *ok \d+ - .* # SKIP(?! test name does not match pattern$)/gm)?.length ?? 0;
    return { passed: total("pass"), failed, skipped: skipped + total("todo") };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * The file that a process starts with. For several test files, it is one in `folder` that imports them.
 *
 * @param {readonly string[]} files
 * @param {string} folder
 */
function entryOf(files, folder) {
  const paths = files.map((file) => resolve(root, "test", file));
  const [first = ""] = paths;
  if (paths.length === 1) return first;
  const entry = join(folder, `${basename(dirname(first))}-${basename(first, ".test.ts")}-and-${paths.length - 1}-more.mjs`);
  writeFileSync(entry, paths.map((path) => `import ${JSON.stringify(pathToFileURL(path).href)};\n`).join(""));
  return entry;
}
