/**
 * The commands of etcdctl and consul. A command with the same meaning in Epoxy is translated and
 * runs. For any other, the error names the equivalent, because a guess could write the wrong data.
 */
import type { Command } from "commander";
import { shellWord } from "../lib/input/shell-word.ts";
import { UsageError } from "./exit.ts";
import { note, quote } from "./output.ts";

/** The first match counts. `instead` is the advice for a command that is not translated. */
type ForeignCommand =
  | { readonly words: string; readonly runs: string }
  | { readonly words: string; readonly instead: string };

const ACCESS =
  "Epoxy has no users or roles. Tokens are in the servers' settings, and are given with --token-file or EPOXY_TOKEN";
const HISTORY =
  "`epoxy history KEY` lists a key's recent versions, and `epoxy list --deleted` shows deleted values";
const COMPACTION = `earlier values stay in the change stream, which is trimmed automatically. ${HISTORY}. \`epoxy members purge-tombstones\` explains how to purge tombstones`;

const FOREIGN_COMMANDS: readonly ForeignCommand[] = [
  {
    words: "member update",
    instead: "edit the output of `epoxy members --json`, and give it to `epoxy members set FILE`",
  },
  {
    words: "member promote",
    instead:
      "a datacenter that is added without --learner becomes a voter once it has received a snapshot",
  },
  { words: "member", runs: "members" },
  { words: "endpoint health", runs: "status --check" },
  { words: "endpoint status", runs: "status" },
  { words: "endpoint", instead: "use `epoxy status`" },
  { words: "snapshot save", runs: "backup" },
  {
    words: "snapshot restore",
    instead: "use `epoxy restore FILE --store URL`, which fills an empty store for a new cluster",
  },
  {
    words: "snapshot",
    instead:
      "`epoxy backup FILE` writes and verifies a backup, and `epoxy restore FILE --store URL` restores it",
  },
  {
    words: "lease keep-alive",
    instead:
      "`epoxy lease renew ID` renews once, and `epoxy lock KEY COMMAND` renews while a command runs",
  },
  {
    words: "lease timetolive",
    instead: "`epoxy lease list` shows the remaining time of each lease",
  },
  { words: "kv put", runs: "put" },
  { words: "kv get", runs: "get" },
  { words: "kv delete", runs: "del" },
  {
    words: "kv export",
    instead: "use `epoxy export PREFIX`, which writes JSON lines, not Consul's format",
  },
  {
    words: "kv import",
    instead: "use `epoxy import FILE`, which reads the output of `consul kv export`",
  },
  { words: "kv", instead: "use `epoxy put`, `epoxy get`, `epoxy del` or `epoxy list`" },
  { words: "operator raft list-peers", runs: "members list" },
  { words: "operator", instead: "use `epoxy members` and `epoxy status`" },
  { words: "info", instead: "use `epoxy status`" },
  { words: "alarm", instead: "use `epoxy doctor`" },
  {
    words: "check",
    instead: "`epoxy doctor` looks for problems, and `epoxy bench throughput` measures performance",
  },
  { words: "elect", instead: "`epoxy lock KEY COMMAND` runs a command in one place at a time" },
  {
    words: "session",
    instead: "use `epoxy lease grant SECONDS`, and `epoxy put KEY VALUE --lease ID`",
  },
  {
    words: "move-leader",
    instead:
      "Epoxy has no leader. `epoxy members takeover` moves the coordinator of membership changes",
  },
  {
    words: "agent",
    instead: "`epoxy dev` runs a local cluster, and `epoxy start` runs a datacenter",
  },
  { words: "join", instead: "use `epoxy members add NAME --peer-url URL --api-url URL`" },
  ...["leave", "force-leave"].map((words) => ({
    words,
    instead: "use `epoxy members remove NAME`",
  })),
  ...["compact", "compaction", "defrag"].map((words) => ({ words, instead: COMPACTION })),
  ...["auth", "user", "role", "acl"].map((words) => ({ words, instead: ACCESS })),
];

/**
 * Advice for a usage error, by a pattern for "COMMAND: MESSAGE". Consul's options have one dash.
 */
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/option '(-w|--write-out|-format|-detailed)/, "Use --json for JSON with all fields."],
  [/option '--?(http-addr|datacenter)\b/, "Choose a datacenter with --api URL or EPOXY_API."],
  [/option '--?(user|password|token)['=]/, "Give a token with --token-file FILE or EPOXY_TOKEN."],
  [
    /option '--?(cacert|ca-file)/,
    "Name the CA's certificate with --ca-file FILE, or in EPOXY_CA_FILE or NODE_EXTRA_CA_CERTS.",
  ],
  [
    /option '--?(client-)?(cert|key)['=]/,
    "Give a client certificate with --cert-file FILE and --key-file FILE.",
  ],
  [/option '--(command|dial)-timeout/, "Use --timeout SECONDS."],
  [
    /^epoxy get: .*option '(--consistency|-stale)/,
    "Use --read local for a read that may be stale.",
  ],
  [/^epoxy get: .*option '--print-value-only/, "`epoxy get KEY` prints only the value."],
  [
    /^epoxy get: .*option '(-keys|-separator)/,
    "Use `epoxy list PREFIX --keys-only --delimiter /`.",
  ],
  [
    /^epoxy (get|del): .*(option '--from-key|too many arguments)/,
    "Epoxy has no key ranges: give one key, or a prefix with --prefix.",
  ],
  [/^epoxy (cp|mv): .*option '--?(r|R|recursive|recurse)'/, "Use --prefix for a folder."],
  [/^epoxy (cp|mv): .*option '(-f|--force)'/, "Use --overwrite."],
  [
    /^epoxy get: .*option '--rev/,
    `A read returns the current value. ${HISTORY}. Print a version with \`epoxy history KEY --version N\`.`,
  ],
  [
    /^epoxy watch: .*option '--rev/,
    "Resume with --after POSITION, the id of an event in `epoxy watch --json`.",
  ],
  [/^epoxy watch: .*option '--prev-kv/, "Use --previous."],
  [
    /^epoxy watch: .*option '-(type|key|prefix)/,
    "Use `epoxy watch PREFIX` or `epoxy watch --key KEY`.",
  ],
  [
    /^epoxy watch: .*too many arguments/,
    "Give one prefix. To run a command at each change, use `epoxy watch PREFIX -- COMMAND`.",
  ],
  [/^epoxy lock: .*option '-n['=]/, "Use --limit HOLDERS for a semaphore."],
  [
    /^epoxy (put|del): .*option '(-cas|-modify-index)/,
    "Use --if-version VERSION, or `epoxy put --if-absent`.",
  ],
  [
    /^epoxy put: .*option '-(acquire|release|session)/,
    "Use `epoxy lock KEY COMMAND`, or --if-absent with --lease ID.",
  ],
  [
    /^epoxy put: .*missing required argument 'value'/,
    "To read the value from standard input, give - as the value.",
  ],
  [
    /^epoxy txn: .*(option '(-i|--interactive)|missing required)/,
    "A transaction is a JSON file, or - for standard input.",
  ],
  [/^epoxy members add: .*option '--peer-urls/, "Use --peer-url URL and --api-url URL."],
  [/^epoxy status: .*option '--cluster/, "`epoxy status` always covers the whole cluster."],
];

/**
 * Translates an etcdctl or consul command. Epoxy's own commands are returned unchanged.
 * @throws UsageError with the equivalent
 */
export function translateForeignCommand(
  program: Command,
  args: readonly string[],
): readonly string[] {
  let at = 0;
  while (args[at]?.startsWith("-"))
    at += program.options.some(({ long, required }) => required && long === args[at]) ? 2 : 1;
  const foreign = FOREIGN_COMMANDS.find(({ words }) =>
    words.split(" ").every((word, i) => args[at + i] === word),
  );
  if (foreign === undefined) return args;
  if ("instead" in foreign)
    throw new UsageError(`there is no command "${foreign.words}" in this form: ${foreign.instead}`);
  if (args[at] === "kv")
    program.hook("preAction", (_, command) => warnOfLeadingSlash(command.args[0] ?? ""));
  const rest = args.slice(at + foreign.words.split(" ").length);
  return [
    ...args.slice(0, at),
    ...foreign.runs.split(" "),
    ...(args[at] === "kv" ? fromConsul(foreign.runs, rest) : rest),
  ];
}

/**
 * The slash is not stripped, because keys from etcd begin with one, and a script may mean those.
 */
function warnOfLeadingSlash(key: string): void {
  if (!key.startsWith("/")) return;
  note(
    `epoxy: consul strips the leading slash of ${quote(key)}, but here it is part of the name. For the same keys as in Consul, leave it out`,
  );
}

function fromConsul(command: string, args: readonly string[]): readonly string[] {
  // Consul reads the file. Storing the text "@FILE" would look like success.
  const file = args.slice(1).find((arg) => arg.startsWith("@"));
  if (command === "put" && file !== undefined)
    throw new UsageError(
      `to write the contents of a file, use: epoxy put KEY - < ${shellWord(file.slice(1))}`,
    );
  // In Consul this option means that the value is base64. Here it would apply to the key.
  if (args.includes("--base64"))
    throw new UsageError(
      `--base64 applies to the key here, not to the value: see epoxy ${command} --help`,
    );
  // After `--`, the word is a key.
  const optionsEnd = args.includes("--") ? args.indexOf("--") : args.length;
  return args.map((arg, at) =>
    command !== "put" && at < optionsEnd && /^--?recurse(=true)?$/.test(arg) ? "--prefix" : arg,
  );
}

/** A line to print after a usage error, or nothing. @param path the command, such as "epoxy get" */
export function hintForUsage(path: string, message: string): string {
  const hint = HINTS.find(([pattern]) => pattern.test(`${path}: ${message}`))?.[1];
  return hint === undefined ? "" : `${hint}\n`;
}
