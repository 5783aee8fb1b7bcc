import type { Command } from "commander";
import { nearestName } from "../lib/input/nearest-name.ts";

/**
 * Ends with a usage error that suggests the nearest subcommand of `parent`.
 * @param meant the suggestion, if the caller knows it
 */
export function refuseUnknownCommand(parent: Command, given: string, meant?: string): never {
  const known = parent.createHelp().visibleCommands(parent);
  const near =
    meant ??
    nearestName(
      given,
      known.map((each) => each.name()),
    );
  return parent.error(
    `error: unknown command '${given}'${near === null ? "" : `\n(Did you mean ${near}?)`}`,
  );
}
