/** The commands' refusal of a prefix that ends within a folder's name. */
import { refuseSplitName, SplitsName } from "../admin/bulk/split-name.ts";
import type { Client } from "../epoxy-client/src/client.ts";
import type { WireBytes } from "../epoxy-client/src/core/bytes.ts";
import type { AllowOptions } from "./allow-option.ts";
import { CommandError, exit } from "./exit.ts";
import { quote } from "./output.ts";

export type SplitNameOptions = AllowOptions<"splitsName">;

export function allowsSplitName({ allow = [] }: SplitNameOptions): boolean {
  return allow.includes("splitsName");
}

/** @throws CommandError, RequestError */
export async function checkPrefix(
  client: Client,
  prefix: WireBytes,
  options: SplitNameOptions,
): Promise<void> {
  if (allowsSplitName(options)) return;
  await refuseSplitName(client, prefix).catch((error: unknown) => {
    throw error instanceof SplitsName ? splitNameRefusal(error) : error;
  });
}

export function splitNameRefusal({ message, selected }: SplitsName): CommandError {
  return new CommandError(
    `${message}, so it also selects ${quote(selected)}. Nothing was changed. To select one folder, end the prefix with /. To include the others, add --allow splitsName`,
    exit.conditionNotMet,
  );
}
