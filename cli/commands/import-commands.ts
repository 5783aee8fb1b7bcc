/** The arguments and help of `epoxy export` and `epoxy import`. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { entryFormats } from "../../lib/input/entry-formats.ts";
import { allowOption } from "../allow-option.ts";
import { withClientOptions } from "../client-options.ts";
import { problemCodes } from "../import/problem-codes.ts";

function onePrefix(prefix: string, earlier: string | undefined): string {
  if (earlier !== undefined)
    throw new InvalidArgumentError("The option is given twice: run one import for each prefix.");
  return prefix;
}

/** The write depends on a read, so a retry would not repeat the commands of an idempotency key. */
export function keepHeaderOption(...conflicts: string[]): Option {
  const help = "change only the value, and keep the key's Consul flags and the holder of its lock";
  return new Option("--keep-consul-header", help).conflicts([...conflicts, "idempotencyKey"]);
}

export function registerExportAndImport(program: Command): void {
  withClientOptions(program.command("export [prefix]"))
    .description("write a snapshot of the keys with this prefix as lines of JSON")
    .addOption(new Option("--snapshot", "the default").hideHelp())
    .addOption(new Option("--verifiable", "the default").hideHelp())
    .addOption(new Option("--ttls", "the default").hideHelp())
    .option(
      "--no-snapshot",
      "read page by page, for a load balancer over several datacenters; the file may have a part of a transaction",
    )
    .addOption(
      new Option(
        "--read <mode>",
        "local needs no quorum, and marks the export as stale (default: linearizable)",
      ).choices(["linearizable", "local"]),
    )
    .option("--base64", "the prefix is given in base64")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy export > all.jsonl\n  epoxy export config/ > config.jsonl\n  epoxy export user/ | gzip > users.jsonl.gz",
    )
    .action(async (...all) => (await import("./export.ts")).exportKeys(...all));
  withClientOptions(program.command("import <source>"))
    .description(
      "write the keys of an export of Epoxy, Consul or etcd (- for standard input), of a folder of files, or of a part of a backup",
    )
    .option("--if-absent", "keep keys that already exist, also if they differ")
    .addOption(
      new Option(
        "--overwrite",
        "replace keys that already exist; the default without --prefix, --strip-prefix and --only",
      ).conflicts("ifAbsent"),
    )
    .addOption(
      new Option(
        "--strict",
        "exit with 3 for a kept key that differs, also with --if-absent, and for a complete export without keys",
      ).hideHelp(),
    )
    .option(
      "--prefix <prefix>",
      "put this text before every key of the source; for a folder, end it with /",
    )
    .addOption(
      new Option(
        "--strip-prefix <prefix>",
        "first remove this text from every key of a file, which must begin with it",
      ).conflicts("only"),
    )
    .addOption(keepHeaderOption())
    .option("--dry-run", "print the difference, and change nothing")
    .addOption(
      new Option(
        "--prune",
        "delete the keys under --prefix that the source lacks; needs --overwrite",
      ).conflicts(["only", "allowIncomplete"]),
    )
    .option(
      "--max-deletes <n>",
      "the most keys that --prune may delete (default: half of the prefix)",
    )
    .addOption(allowOption(problemCodes))
    .addOption(
      new Option("--strict-source", "refuse a file without a trailer, also without --prune")
        .conflicts("allowIncomplete")
        .hideHelp(),
    )
    .option("--tracked-only", "import only the files of a folder that git tracks")
    .option("--split", "use several transactions if one would replace too much to be undone")
    .addOption(
      new Option("--only <prefix>", "verify a backup, and import its keys with this prefix")
        .argParser(onePrefix)
        .conflicts(["format", "allowIncomplete"]),
    )
    .option("--base64", "the prefixes are given in base64")
    .addOption(
      new Option(
        "--format <format>",
        "the file's format (default: recognized by its fields)",
      ).choices(entryFormats),
    )
    .option(
      "--allow-incomplete",
      "accept an export that is truncated, or etcd output without values",
    )
    .addHelpText(
      "after",
      "\nAfter a failure, run the command again.\n\nExamples:\n  epoxy import config/ --prefix app/ --overwrite --prune --dry-run\n  epoxy import config/ --prefix app/ --overwrite --prune\n  epoxy import epoxy.backup --only app/\n  epoxy import all.jsonl\n  epoxy import users.jsonl.gz --if-absent\n  epoxy import all.jsonl --prefix staging/\n  epoxy import app.jsonl --strip-prefix app/ --prefix app/ --overwrite --prune\n  consul kv export app/ | epoxy import -\n  etcdctl get /app/ --prefix -w json | epoxy import -",
    )
    .action(async (...all) => (await import("./import.ts")).importKeys(...all));
}
