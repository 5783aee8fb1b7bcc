/** The `epoxy` command line. The code of a command is loaded only when it runs, so that a `get` does not wait for a server's libraries. */
import { CommanderError } from "commander";
import { RequestError } from "../client/errors.ts";
import { whyUnreadable } from "../input/unreadable.ts";
import { exit, exitCodeOf, hintOf, messageOf } from "./exit.ts";
import { json, note } from "./output.ts";
import { buildProgram } from "./program.ts";

/** From the parsed options, because a `--json` among the arguments may belong to the command that `epoxy lock` runs. */
let wantsJson = false;

function report(error: unknown): void {
  if (error instanceof CommanderError) {
    // Commander has already printed its message. Its exit code is 0 after --help and --version.
    process.exitCode = error.exitCode === 0 ? exit.done : exit.usage;
    return;
  }
  process.exitCode = exitCodeOf(error);
  const text = messageOf(error);
  if (wantsJson && error instanceof RequestError) json(error.answer ?? { error: { code: error.code, message: text, ...error.details } });
  note(`epoxy: ${text}`);
  const hint = hintOf(error, program.args[0]);
  if (hint !== null) note(hint);
  if ((process.env as { EPOXY_DEBUG?: string }).EPOXY_DEBUG !== undefined && error instanceof Error) note(String(error.stack));
}

// `epoxy list | head` closes the pipe early, which is not an error. A command that has started processes handles SIGHUP and stops them, as
// when its terminal is closed.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") {
    note(`epoxy: cannot write to standard output: ${whyUnreadable(error)}`);
    process.exit(exit.error);
  }
  if (!process.emit("SIGHUP", "SIGHUP")) process.exit(process.exitCode ?? exit.done);
});

const program = buildProgram().hook("preAction", (_, command) => {
  wantsJson = command.optsWithGlobals<{ json?: boolean }>().json === true;
});
try {
  await program.parseAsync(process.argv);
} catch (error) {
  report(error);
}
