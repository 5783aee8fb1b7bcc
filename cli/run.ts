/** Runs one command line, and turns its error into a message and an exit code. */

import { CommanderError } from "commander";
import { RequestError } from "../epoxy-client/src/errors.ts";
import { exit, exitCodeOf, hintOf, messageOf } from "./exit.ts";
import { translateForeignCommand } from "./foreign-commands.ts";
import { io } from "./io.ts";
import { json, note } from "./output.ts";
import { buildProgram } from "./program.ts";

/** @param args the arguments after `epoxy` */
export async function run(args: readonly string[]): Promise<void> {
  // From the parsed options, because a `--json` among the arguments may belong to the command that `epoxy lock` runs.
  let wantsJson = false;
  const program = buildProgram().hook("preAction", (_, command) => {
    wantsJson = command.optsWithGlobals<{ json?: boolean }>().json === true;
  });
  try {
    await program.parseAsync(translateForeignCommand(program, args), { from: "user" });
  } catch (error) {
    report(error, program.args[0], wantsJson);
  }
}

function report(error: unknown, command: string | undefined, wantsJson: boolean): void {
  if (error instanceof CommanderError) {
    // Commander has already printed its message. Its exit code is 0 after --help and --version.
    io().exitCode = error.exitCode === 0 ? exit.done : exit.usage;
    return;
  }
  io().exitCode = exitCodeOf(error);
  const text = messageOf(error);
  if (wantsJson && error instanceof RequestError) json(error.response ?? { error: { code: error.code, message: text, ...error.details } });
  note(`epoxy: ${text}`);
  const hint = hintOf(error, command);
  if (hint !== null) note(hint);
  if (io().env["EPOXY_DEBUG"] !== undefined && error instanceof Error) note(String(error.stack));
}
