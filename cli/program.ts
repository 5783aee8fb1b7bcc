/** Puts the commands of `epoxy` together. */

import { Command } from "commander";
import { buildName } from "../server/build-name.ts";
import { withClientOptions } from "./client-options.ts";
import { registerBenchCommands } from "./commands/bench-commands.ts";
import { registerClusterCommands } from "./commands/cluster-commands.ts";
import { registerDataCommands } from "./commands/data-commands.ts";
import { registerLabCommands } from "./commands/lab-commands.ts";
import { registerLeaseCommands } from "./commands/lease-commands.ts";
import { registerProcessCommands } from "./commands/process-commands.ts";
import { registerSecretsCommands } from "./commands/secrets-commands.ts";
import { hintForUsage } from "./foreign-commands.ts";
import { helpConfiguration } from "./help.ts";
import { io } from "./io.ts";
import { line } from "./output.ts";
import { refuseUnknownCommand } from "./unknown-command.ts";

/** The names of commands in other stores. By spelling alone, `set` would suggest `get`. */
const otherWords = new Map(
  Object.entries({
    set: "put",
    write: "put",
    read: "get",
    rm: "del",
    ls: "list",
    keys: "list",
    count: "list",
    incr: "add",
    copy: "cp",
    move: "mv",
    rename: "mv",
  }),
);

/** Every command with its options and help. The code of a command is loaded when it runs. */
export function buildProgram(): Command {
  const program = withClientOptions(new Command("epoxy"))
    .description("Geo-distributed, strongly consistent key-value store on EPaxos*")
    .version(buildName(), "-V, --version", "print epoxy's version")
    // Options belong to the command before them: `cas --version` is not the program's `--version`.
    .enablePositionalOptions()
    .exitOverride()
    .configureHelp(helpConfiguration)
    .configureOutput({
      writeOut: (text) => io().stdout.write(text),
      writeErr: (text) => io().stderr.write(text),
    });
  registerDataCommands(program.commandsGroup("Keys:"));
  registerLeaseCommands(program);
  registerClusterCommands(program.commandsGroup("The cluster:"));
  registerProcessCommands(program.commandsGroup("Processes:"));
  registerSecretsCommands(program);
  registerLabCommands(program.commandsGroup("Latency and benchmarks:"));
  registerBenchCommands(program);
  program
    .command("version", { hidden: true })
    .description("print epoxy's version, as --version does")
    .addHelpText("after", "\nExample:\n  epoxy version")
    .action(() => line(buildName()));
  program.on("command:*", ([given = ""]: string[]) =>
    refuseUnknownCommand(program, given, otherWords.get(given)),
  );
  finish(program, "epoxy");
  return program;
}

/** Makes errors name the matching help, and the equivalent of an etcdctl or consul option. */
function finish(command: Command, path: string): void {
  command.showHelpAfterError(`(${path} --help explains)`);
  command.configureOutput({
    outputError: (text, write) => write(`${text}${hintForUsage(path, text)}`),
  });
  for (const each of command.commands) finish(each, `${path} ${each.name()}`);
}
