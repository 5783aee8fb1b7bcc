import { type Command, Option } from "commander";

/** The heading of these options in a help text, below the command's own options. */
export const SHARED = "Connection and output:";

/** Collects an option that may be given more than once. */
export function collect(value: string, before: readonly string[] | undefined): readonly string[] {
  return [...(before ?? []), value];
}

/**
 * Adds the options of every command that talks to a cluster. Users may write them before or after
 * the command's name.
 */
export function withClientOptions(command: Command): Command {
  const add = (flags: string, text: string) => {
    const option = new Option(flags, text).helpGroup(SHARED);
    command.addOption(option);
    return option;
  };
  add(
    "--api <urls>",
    "the client APIs of datacenters, separated by commas or repeated (or EPOXY_API)",
  ).argParser(collect);
  add("--endpoints <urls>", "as in etcdctl: the same as --api").argParser(collect).hideHelp();
  add("--token-file <file>", "file with the API token (or EPOXY_TOKEN_FILE, or EPOXY_TOKEN)");
  add("--ca-file <file>", "trust the CAs in this PEM file (or EPOXY_CA_FILE)");
  add("--cert-file <file>", "present this client certificate (or EPOXY_CERT_FILE)");
  add("--key-file <file>", "and its key (or EPOXY_KEY_FILE)");
  add("--timeout <duration>", "how long to wait for a response, retries included (default 10s)");
  add("--read-from-learners", "let a learner serve stale reads, which may miss your own writes");
  add("--write-method <method>", "POST, which is the default").hideHelp();
  add("--json", "print the API's response as JSON");
  return command;
}
