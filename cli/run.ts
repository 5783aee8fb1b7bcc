/** Runs one command line, and turns its error into a message and an exit code. */

import { type Command, CommanderError } from "commander";
import { RequestError } from "../epoxy-client/src/core/errors.ts";
import { unknownVariables } from "../server/settings/unknown-variables.ts";
import { exit, exitCodeOf, hintOf, messageOf, stackOf, UsageError } from "./exit.ts";
import { translateForeignCommand } from "./foreign-commands.ts";
import { io } from "./io.ts";
import { json, line, note, printed } from "./output.ts";
import { buildProgram } from "./program.ts";

/**
 * Programs take each line of their output for an event, and the first line of `epoxy dev` for a
 * running cluster.
 */
const STREAMING: ReadonlySet<string> = new Set(["dev", "watch"]);
/** These report unknown variables together with their other settings. */
const LOADS_SETTINGS: ReadonlySet<string> = new Set(["start", "server", "worker", "check"]);

/** @param args the arguments after `epoxy` */
export async function run(args: readonly string[]): Promise<void> {
  let started: Command | undefined;
  const program = buildProgram().hook("preAction", (_, command) => {
    started = command;
    // The option may come before the name of a command that reads only its own options.
    if (hasJson(command) && command.options.some(({ long }) => long === "--json"))
      command.setOptionValue("json", true);
    // A shell runs `epoxy completion` whenever it starts.
    if (!LOADS_SETTINGS.has(command.name()) && command.name() !== "completion") checkVariables();
  });
  try {
    await program.parseAsync(translateForeignCommand(program, args), { from: "user" });
  } catch (error) {
    // Commander also throws after --help and --version.
    io().exitCode =
      error instanceof CommanderError
        ? error.exitCode === 0
          ? exit.done
          : exit.usage
        : exitCodeOf(error);
    const command = started ?? deepestOf(program);
    const wantsJson = started === undefined ? mentionsJson(command, args) : hasJson(started);
    if (wantsJson && io().exitCode !== exit.done) printErrorDocument(error, command.name());
    // Commander has already printed its message.
    if (!(error instanceof CommanderError)) explain(error, program.args[0]);
  }
}

/** @throws UsageError */
function checkVariables(): void {
  const errors: string[] = [];
  for (const { message, isError } of unknownVariables(io().env))
    if (isError) errors.push(message);
    else note(`epoxy: ${message}`);
  if (errors.length > 0) throw new UsageError(errors.join("; "));
}

/** The command at which parsing has stopped. */
function deepestOf(parent: Command): Command {
  const child = parent.commands.find((each) => each.name() === parent.args[0]);
  return child === undefined ? parent : deepestOf(child);
}

function hasJson(command: Command): boolean {
  return command.optsWithGlobals<{ json?: boolean }>().json === true;
}

/**
 * For a command line that could not be parsed. The arguments of `epoxy lock` may belong to the
 * command that it runs, even without `--`.
 */
function mentionsJson(command: Command, args: readonly string[]): boolean {
  if (command.name() === "lock") return hasJson(command);
  return args.find((arg) => arg === "--json" || arg === "--") === "--json";
}

function printErrorDocument(error: unknown, command: string): void {
  // A list that failed part way stays invalid JSON, so that no program takes it for complete.
  if (printed() === "partOfLine") line("");
  const message = messageOf(error).replace(/^error: /, "");
  if (error instanceof RequestError)
    json(error.response ?? { error: { code: error.code, message, ...error.details } });
  else if (printed() === "nothing" && !STREAMING.has(command)) {
    const [code = "error"] =
      Object.entries(exit).find(([, number]) => number === io().exitCode) ?? [];
    json({ error: { code, message } });
  }
}

function explain(error: unknown, command: string | undefined): void {
  note(`epoxy: ${messageOf(error)}`);
  const hint = hintOf(error, command);
  if (hint !== null) note(hint);
  if (io().env["EPOXY_DEBUG"] !== undefined && error instanceof Error) note(stackOf(error));
}
