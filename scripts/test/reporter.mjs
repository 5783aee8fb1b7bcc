// A reporter for `node --test` that writes one `Report` as JSON.

/**
 * @typedef {{ name: string, reason: string }} Skip a test or a suite that was skipped, or is marked
 *   as unfinished
 * @typedef {{ name: string, message: string }} Failure
 *
 * @typedef {object} Report
 * @property {number} passed
 * @property {number} failed
 * @property {Skip[]} skips
 * @property {Failure[]} [failures] absent if the process wrote no report
 */

/** Node 20 reports the tests that `--test-name-pattern` leaves out as skipped. */
const notSelected = "test name does not match pattern";

/** @param {AsyncIterable<import("node:test/reporters").TestEvent>} events */
// biome-ignore lint/style/noDefaultExport: Node takes a reporter from the default export
export default async function* reporter(events) {
  /** @type {Report} */
  const report = { passed: 0, failed: 0, skips: [] };
  /** @type {Failure[]} */
  const failures = [];
  for await (const { type, data } of events) {
    if (type === "test:pass" || type === "test:fail") {
      const reason = data.skip ?? data.todo ?? false;
      if (reason !== false && reason !== notSelected)
        report.skips.push({ name: data.name, reason: reason === true ? "no reason" : reason });
      if (type === "test:fail")
        failures.push({ name: data.name, message: String(data.details.error.message) });
    } else if (type === "test:diagnostic" && data.file === undefined) {
      const [total, count] = data.message.split(" ");
      if (total === "pass") report.passed = Number(count);
      if (total === "fail" || total === "cancelled") report.failed += Number(count);
    }
  }
  // The totals omit a failed hook of a suite, and Node 22 exits with 0 then.
  const failed = Math.max(report.failed, failures.length > 0 ? 1 : 0);
  yield JSON.stringify({ ...report, failed, failures });
}
