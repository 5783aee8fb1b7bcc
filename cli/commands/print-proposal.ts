import type { ProposalResponse, ResultJson, TxnJson } from "../../epoxy-client/src/core/types.ts";
import { type ExitCode, exit } from "../exit.ts";
import { json, line, note, quote, show } from "../output.ts";

/**
 * Prints the response to a proposal of one command. Returns the exit code, which says whether the
 * command succeeded.
 */
export function printProposal(
  response: ProposalResponse,
  asJson: boolean,
  checks: TxnJson["checks"] = [],
): ExitCode {
  if (asJson) json(response);
  const failed = response.results.find((result) => !result.ok);
  if (failed === undefined) {
    const [{ value, version } = {}] = response.results.flatMap((result) =>
      result.ok && result.version !== undefined ? [result] : [],
    );
    // Only an add with limits returns a value here.
    const sum = value === undefined ? "" : `, sum ${show(value)}`;
    if (!asJson)
      line(
        `ok${sum}${version === undefined ? "" : `, version ${version}`}, instance ${response.instance}, ${response.path} path`,
      );
    return exit.done;
  }
  if (!asJson) note(`not done: ${reason(failed, checks)}`);
  return exit.conditionNotMet;
}

function reason(result: ResultJson, checks: TxnJson["checks"]): string {
  if (result.ok) return "";
  switch (result.error) {
    case "expectedValueDoesNotMatch":
      return `the key is ${quote(result.current)}, version ${result.version}`;
    case "checkFailed":
      return `check ${result.failed} failed: the key ${quote(checks[result.failed]?.key ?? null)} is ${quote(result.current)}, version ${result.version}`;
    case "leaseNotFound":
      return "the lease has expired, was revoked, or was never granted in this cluster";
    default:
      return JSON.stringify(result);
  }
}
