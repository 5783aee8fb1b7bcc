/** The keys and the outcome of a proposal, for the audit log. */
import { unreachable } from "../../protocol/assert.ts";
import type { Command, CommandResult, Key } from "../../protocol/types.ts";
import type { AuditDetails, AuditedKey } from "../http/audit.ts";
import { resultToJson } from "./commands.ts";

/** @param results absent until the commands are executed */
export function describeCommands(
  commands: readonly Command[],
  results?: readonly CommandResult[],
): AuditDetails {
  const keys = commands.flatMap((command, i) => keysOf(command, results?.[i]));
  if (results === undefined) return { keys };
  if (!keys.some(({ failed }) => failed)) return { keys, outcome: "ok" };
  return {
    keys,
    outcome: keys.some(({ action, failed }) => !failed && action !== "get" && action !== "check")
      ? "partial"
      : "failed",
  };
}

/** @param isAborted whether the command is in a transaction that failed */
function keysOf(
  command: Command,
  result: CommandResult | undefined,
  isAborted = false,
): AuditedKey[] {
  const failed =
    isAborted ||
    (result !== undefined && result.kind !== "txn" && !resultToJson(result).ok) ||
    undefined;
  if (command.kind === "txn") {
    const results = result?.kind === "txn" ? result.results : [];
    return [
      ...command.checks.map(({ key }) => ({ key, action: "check", failed })),
      ...command.commands.flatMap((inner, i) => keysOf(inner, results[i], failed)),
    ];
  }
  if (!("key" in command)) return [];
  const lease = command.kind === "attach" ? command.lease : undefined;
  return [
    {
      key: command.key,
      action: actionOf(command),
      lease,
      version: result?.kind === "written" ? result.version : undefined,
      failed,
    },
  ];
}

function actionOf(command: Extract<Command, { key: Key }>): string {
  switch (command.kind) {
    case "set":
    case "attach":
      return command.value === null ? "delete" : "set";
    case "checkAndSet":
      return command.newValue === null ? "delete" : "set";
    case "addWithin":
      return "add";
    case "add":
    case "delete":
    case "get":
    case "deleteLeased":
    case "forget":
      return command.kind;
    default:
      return unreachable(command);
  }
}
