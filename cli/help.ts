/** The overview of `epoxy --help`, and the lists of subcommands: one line for each command. */
import { type Command, Help, type HelpConfiguration } from "commander";
import { SHARED } from "./client-options.ts";

/** They have no comments, because a default zsh would pass those on as arguments. */
const EXAMPLES = `Examples:
  epoxy dev
  epoxy put greeting hello
  epoxy get greeting --read local
  epoxy cas greeting --expect hello --value bye
  epoxy --api http://127.0.0.1:7120 status
`;

const FOOTER = `Exit codes: 0 done, 1 error, 2 usage, 3 condition not met or key absent,
4 unreachable or no quorum, 5 outcome unknown.

"epoxy COMMAND --help" shows a command's options, with examples.
`;

/** What a list shows for a command whose description does not fit on a line of 80 columns. */
const SUMMARIES: Readonly<Record<string, string>> = {
  get: "print a key's value",
  cas: "write only if the key is as expected",
  add: "add to a counter",
  txn: "check and write several keys atomically",
  list: "list the keys with a prefix",
  undelete: "restore deleted keys",
  history: "list the versions of a key",
  rollback: "write an earlier version of a key again",
  cp: "copy a key or a prefix",
  mv: "move a key or a prefix",
  watch: "print each change, or run a command for it",
  export: "write keys as lines of JSON",
  import: "import an export, a folder or a part of a backup",
  lock: "run a command while holding a lock",
  "lock-status": "show who holds a lock, and who waits",
  lease: "grant, renew, revoke and list leases",
  "lease renew": "restart the TTL of a lease",
  "lease revoke": "revoke a lease and delete its keys",
  "lease list": "list the leases",
  status: "show the cluster's health, and whether writes work",
  instance: "show one log entry at each datacenter",
  doctor: "look for problems, and say how to solve them",
  verify: "compare the records that the datacenters store",
  "accept-loss": "give up records that every voter has lost",
  backup: "write a consistent snapshot of all keys",
  restore: "write a backup into an empty store",
  completion: "print a completion script for bash, zsh or fish",
  "accept-timeline": "continue on a new timeline of PostgreSQL",
  init: "form a cluster from empty datacenters",
  "members list": "show the members, and the change in progress",
  "members add": "add a datacenter",
  "members remove": "remove a datacenter, even if it is down",
  "members replace": "add a datacenter, and then remove another one",
  "members rejoin": "bring back a datacenter that has lost its data",
  "members set": "set the whole list of datacenters from a file",
  "members cancel": "cancel the change in progress",
  "members takeover": "move the coordinator away from a lost datacenter",
  "members upgrade": "upgrade the cluster's format",
  "members purge-tombstones": "explain or turn on the purging of tombstones",
  start: "run a datacenter's server and worker",
  health: "probe one server, for container health checks",
  worker: "run a worker process of a datacenter",
  "config check": "show a server's settings, or their errors",
  "consul-gateway": "serve Consul's KV, session and transaction API",
  dev: "run a whole cluster on this machine",
  "dev add": "add a datacenter to the running cluster",
  "dev stop": "stop a datacenter, and keep its data",
  "dev start": "start a stopped datacenter again",
  "secrets generate": "create a CA, secrets and certificates",
  "secrets client": "issue a certificate for an API client",
  "secrets renew": "renew a certificate",
  lab: "estimate latencies between regions",
  "lab revisited": "repeat the comparison of EPaxos Revisited",
  "lab thrifty": "show which fast paths survive two crashes",
  plan: "rank placements of datacenters by latency",
  bench: "measure a new or a running cluster",
  "bench conflict": "writes to hot keys",
  "bench growth": "latency and memory over a long run",
};

export const helpConfiguration: HelpConfiguration = {
  // A command's own options come before the shared ones.
  groupItems(all, visible, groupOf) {
    const groups = [...new Help().groupItems(all, visible, groupOf)];
    return new Map([
      ...groups.filter(([heading]) => heading !== SHARED),
      ...groups.filter(([heading]) => heading === SHARED),
    ]);
  },
  subcommandTerm: (command) => command.name(),
  subcommandDescription: (command) => SUMMARIES[pathOf(command).join(" ")] ?? command.description(),
  formatHelp: (command, help) =>
    command.parent === null
      ? overviewOf(command, help)
      : Help.prototype.formatHelp.call(help, command, help),
};

function pathOf(command: Command): string[] {
  return command.parent === null ? [] : [...pathOf(command.parent), command.name()];
}

/** Commander's own layout begins with the options, and ends with the examples. */
function overviewOf(program: Command, help: Help): string {
  const width = help.padWidth(program, help);
  const item = (term: string, text: string) => help.formatItem(term, width, text, help);
  const commands = help.visibleCommands(program).filter((each) => each.name() !== "help");
  const groups = [...help.groupItems(commands, commands, (each) => each.helpGroup())];
  const options = help
    .visibleOptions(program)
    .map((each) => item(help.optionTerm(each), help.optionDescription(each)));
  return [
    `Usage: epoxy [options] <command>\n\n${program.description()}\n`,
    EXAMPLES,
    ...groups.flatMap(([heading, members]) => [
      heading,
      ...members.map((each) => item(each.name(), help.subcommandDescription(each))),
      "",
    ]),
    "Options:",
    ...options,
    "",
    FOOTER,
  ].join("\n");
}
