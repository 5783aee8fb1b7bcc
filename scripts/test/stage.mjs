// Runs `node --test` once, and reads its report.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "../setup/run.mjs";
import { runGroup } from "./process-group.mjs";

/** @typedef {import("./reporter.mjs").Report} Report */

const reporter = new URL("reporter.mjs", import.meta.url).href;

/** Only against a test that hangs, for example because of an open handle. It fails, and the next ones still run. */
const timeoutMs = 30 * 60_000 * Math.ceil(Number(process.env["EPOXY_TEST_TIMEOUT_SCALE"]) || 1);

/**
 * @param {import("./plan.mjs").Stage} stage
 * @param {string | undefined} pattern only tests whose name matches it run
 * @returns {Promise<Report>}
 */
export async function runStage({ processes, concurrency }, pattern) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  const results = join(folder, "results.json");
  const options = [`--test-concurrency=${concurrency}`, `--test-timeout=${timeoutMs}`];
  // The spec reporter of Node 20 prints a line for each test that does not match.
  options.push(...(pattern === undefined ? ["--test-reporter=spec"] : ["--test-reporter=dot", `--test-name-pattern=${pattern}`]));
  options.push("--test-reporter-destination=stdout", `--test-reporter=${reporter}`, `--test-reporter-destination=${results}`);
  try {
    const entries = processes.map((files) => entryOf(files, folder));
    const succeeded = await runGroup([process.execPath, "--import=tsx", "--test", ...options, ...entries]);
    const text = existsSync(results) ? readFileSync(results, "utf8") : "";
    /** @type {Report} */
    const report = text === "" ? { passed: 0, failed: 1, skips: [], durations: [] } : JSON.parse(text);
    const durations = report.durations.map(({ file, ms }) => {
      const [first = file, ...others] = processes[entries.indexOf(file)] ?? [];
      return { file: others.length === 0 ? first : `${first} and ${others.length} more in its process`, ms };
    });
    return { ...report, failed: Math.max(report.failed, succeeded ? 0 : 1), durations };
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
