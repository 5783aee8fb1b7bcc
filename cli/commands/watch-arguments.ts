/**
 * The arguments of `epoxy watch`, where `--` precedes either a prefix that may begin with a dash,
 * or a command to run.
 */
import { Command, type ParseOptionsResult } from "commander";

/**
 * Sets the option `command` to the words of the command, if there is one. Commander itself does not
 * report where `--` was.
 */
export class WatchCommand extends Command {
  override parseOptions(args: string[]): ParseOptionsResult {
    let at = 0;
    while (at < args.length && args[at] !== "--")
      at += this.options.some(({ long, required }) => required && long === args[at]) ? 2 : 1;
    const { operands, unknown } = super.parseOptions(args.slice(0, at));
    const rest = args.slice(at + 1);
    const hasFilter = operands.length > 0 || this.getOptionValue("key") !== undefined;
    const hasPrefix = !hasFilter && (rest.length === 1 || rest[1] === "--");
    const command = hasPrefix ? rest.slice(2) : rest;
    if (command.length > 0) this.setOptionValue("command", command);
    else if (hasPrefix) this.setOptionValue("isPrefixAfterDashes", true);
    return { operands: hasPrefix ? rest.slice(0, 1) : operands, unknown };
  }
}
