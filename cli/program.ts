/** Puts the commands of `epoxy` together. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Command, type Option } from "commander";
import { nearestName } from "../input/nearest-name.ts";
import { SHARED, withClientOptions } from "./client-options.ts";
import { registerBenchCommands } from "./commands/bench-commands.ts";
import { registerClusterCommands } from "./commands/cluster-commands.ts";
import { registerDataCommands } from "./commands/data-commands.ts";
import { registerLabCommands } from "./commands/lab-commands.ts";
import { registerLeaseCommands } from "./commands/lease-commands.ts";
import { registerProcessCommands } from "./commands/process-commands.ts";
import { io } from "./io.ts";
import { packageRoot } from "./package-root.ts";

/** The names of commands in other stores. By spelling alone, `set` would suggest `get`. */
const otherWords = new Map(
  Object.entries({ set: "put", write: "put", read: "get", rm: "del", ls: "list", keys: "list", count: "list", incr: "add" }),
);

/** Every command with its options and help. The code of a command is loaded when it runs. */
export function buildProgram(): Command {
  const program = withClientOptions(new Command("epoxy"))
    .description("Geo-distributed, strongly consistent key-value store on EPaxos*")
    .version(readVersion(), "-V, --version", "print epoxy's version")
    // Options belong to the command before them: in `members add --api`, it is the new member's address.
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({ writeOut: (text) => io().stdout.write(text), writeErr: (text) => io().stderr.write(text) })
    .addHelpText(
      "after",
      `
Examples:
  epoxy dev                                   a whole cluster of 3 datacenters on this machine
  epoxy put greeting hello
  epoxy get greeting --read local
  epoxy cas greeting --expect hello --value bye
  epoxy --api http://127.0.0.1:7120 status

Exit codes: 0 done, 1 error, 2 usage, 3 condition not met or key absent, 4 unreachable or no quorum, 5 outcome unknown`,
    );
  registerDataCommands(program.commandsGroup("Keys:"));
  registerLeaseCommands(program);
  registerClusterCommands(program.commandsGroup("The cluster:"));
  registerProcessCommands(program.commandsGroup("Processes:"));
  registerLabCommands(program.commandsGroup("What to expect:"));
  registerBenchCommands(program);
  program.on("command:*", ([given = ""]: string[]) => {
    const near = otherWords.get(given) ?? nearestName(given, [...program.commands.map((each) => each.name()), "help"]);
    program.error(`error: unknown command '${given}'${near === null ? "" : `\n(Did you mean ${near}?)`}`);
  });
  finish(program, "epoxy");
  return program;
}

/** Makes errors name the matching help, and puts a command's own options above the shared ones. */
function finish(command: Command, path: string): void {
  command.showHelpAfterError(`(${path} --help explains)`);
  const isShared = ({ helpGroupHeading }: Option) => Number(helpGroupHeading === SHARED);
  (command.options as Option[]).sort((a, b) => isShared(a) - isShared(b));
  for (const each of command.commands) finish(each, `${path} ${each.name()}`);
}

function readVersion(): string {
  return (JSON.parse(readFileSync(join(packageRoot, "package.json"), "utf8")) as { version: string }).version;
}
