// The last lines of a test run, and its verdict.
import { isCi } from "../tools.mjs";

/** The only reasons for which a test may be skipped in CI, by their first words. */
const skipsAllowedInCi = [
  // The set-up does not install it. A release runs these tests.
  "Citus is missing",
  // Only the comparison with etcd needs it, and it takes minutes to build.
  "etcd 3.6 is missing",
  // GitHub runs a job as an ordinary user.
  "needs root",
  // One job runs on macOS.
  "needs Linux",
];
const messageCharsMax = 500;

/**
 * @param {readonly import("./test-process.mjs").Result[]} reports
 * @param {NodeJS.ProcessEnv} env
 * @returns {{ lines: string[], counts: import("../counts.mjs").Counts, isPassed: boolean }}
 */
export function summarize(reports, env) {
  const skips = reports.flatMap((report) => report.skips);
  const unexpected = skips.filter(
    ({ reason }) => !skipsAllowedInCi.some((allowed) => reason.startsWith(allowed)),
  );
  const refused = isCi(env) ? unexpected : [];
  const passed = reports.reduce((sum, report) => sum + report.passed, 0);
  const failed = reports.reduce((sum, report) => sum + report.failed, refused.length);
  const failedFiles = reports.flatMap((report) => (report.failed > 0 ? report.files : []));

  /** @type {string[]} */
  const lines = [];
  for (const reason of new Set(skips.map((skip) => skip.reason)))
    lines.push(`Skipped (${skips.filter((skip) => skip.reason === reason).length}): ${reason}`);
  for (const { name, reason } of refused) lines.push(`✖ ${name}: ${reason}`);
  if (refused.length > 0)
    lines.push(
      "CI is set, so a skip fails unless scripts/test/summary.mjs lists its reason. Run: npm run setup -- --test-tools",
    );
  // The output of a failed process may be thousands of lines up, or missing from a truncated log.
  for (const { name, message } of reports.flatMap((report) => report.failures ?? []))
    lines.push(`✖ ${name}: ${message.replace(/\s+/g, " ").slice(0, messageCharsMax)}`);
  if (failedFiles.length > 0)
    lines.push(`To repeat the processes that failed: npm test -- ${failedFiles.join(" ")}`);
  lines.push(`${passed} passed, ${failed} failed, ${skips.length - refused.length} skipped`);
  // A run in which no test passed proves nothing.
  return {
    lines,
    counts: { tests: passed, skipped: skips.length },
    isPassed: failed === 0 && passed > 0,
  };
}
