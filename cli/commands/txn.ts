import type { TxnJson } from "../../epoxy-client/src/core/types.ts";
import { decodeText } from "../../lib/input/decode.ts";
import { parseJson } from "../../lib/input/json.ts";
import { unknownName } from "../../lib/input/nearest-name.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { withClient } from "../context.ts";
import { UsageError } from "../exit.ts";
import { inputName, readInput } from "../output.ts";
import { printProposal } from "./print-proposal.ts";

/** `kind` is allowed because requests to the API have it. */
const FIELDS = ["checks", "commands", "kind"];

export const txn = withClient<{ readonly idempotencyKey?: string }>(
  async ({ client, options, json }, [file = "-"]) => {
    const { checks, commands } = parseTxn(await readJson(file));
    const response = await client.txn(
      { checks, commands },
      { idempotencyKey: options.idempotencyKey },
    );
    return printProposal(response, json, checks);
  },
);

/** @throws UsageError */
export function parseTxn(
  parsed: Readonly<Record<string, unknown>>,
): Required<Pick<TxnJson, "checks" | "commands">> {
  // If a misspelt "checks" were ignored, the commands would be executed without any check.
  const unknown = Object.keys(parsed).find(
    (name) => !Array.isArray(parsed) && !FIELDS.includes(name),
  );
  if (unknown !== undefined)
    throw new UsageError(
      `the transaction has a field that is not known: ${unknownName(unknown, FIELDS)}`,
    );
  if (!Array.isArray(parsed["commands"]))
    throw new UsageError('a transaction is {"checks":[…],"commands":[…]}');
  const { checks = [], commands } = parsed as unknown as TxnJson;
  return { checks, commands };
}

/** @throws CommandError, UsageError */
export async function readJson(file: string): Promise<Record<string, unknown>> {
  return parseObject(inputName(file), await readInput(file));
}

/** @throws UsageError */
export function parseObject(name: string, bytes: Buffer): Record<string, unknown> {
  let parsed: unknown;
  try {
    parsed = parseJson(decodeText(bytes));
  } catch (error) {
    throw new UsageError(`${name}: ${whyUnreadable(error)}`);
  }
  if (typeof parsed === "object" && parsed !== null) return parsed as Record<string, unknown>;
  throw new UsageError(`${name} must hold a JSON object`);
}
