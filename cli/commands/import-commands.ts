/** The arguments and help of `epoxy export` and `epoxy import`. */
import { type Command, InvalidArgumentError, Option } from "commander";
import { entryFormats } from "../../lib/input/entry-formats.ts";
import { withClientOptions } from "../client-options.ts";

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
    .description("write the keys with this prefix as lines of JSON")
    .option(
      "--verifiable",
      "add a header and a trailer, by which an import detects a truncated or stale file",
    )
    .option("--ttls", "record the time that each key with a TTL has left, so that it is imported")
    .option(
      "--snapshot",
      "read all keys at one position, for watch --after; up to 512 MiB, and linearizable unless --read is local",
    )
    .addOption(
      new Option(
        "--read <mode>",
        "use only this mode (default: linearizable, or local with a warning)",
      ).choices(["linearizable", "local"]),
    )
    .option("--base64", "the prefix is given in base64")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy export > all.jsonl\n  epoxy export config/ --snapshot > config.jsonl\n  epoxy export user/ | gzip > users.jsonl.gz",
    )
    .action(async (...all) => (await import("./export.ts")).exportKeys(...all));
  withClientOptions(program.command("import <source>"))
    .description(
      "write the keys of an export of Epoxy, Consul or etcd (- for standard input), of a folder of files, or of a part of a backup",
    )
    .option(
      "--if-absent",
      "skip keys that already exist; the default with --prefix, --strip-prefix or --only",
    )
    .addOption(
      new Option(
        "--overwrite",
        "replace keys that already exist; the default without those three",
      ).conflicts("ifAbsent"),
    )
    .option(
      "--strict",
      "exit with 3 if a key that was kept has another value than in the file, or if the file has no keys",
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
      "change nothing, and exit with 3, if --prune would delete more keys than this",
    )
    .addOption(
      new Option(
        "--strict-source",
        "change nothing, and exit with 3, if the source may be incomplete, stale or the wrong one",
      ).conflicts("allowIncomplete"),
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
      "\nAfter a failure, run the command again.\n\nExamples:\n  epoxy import config/ --prefix app/ --overwrite --prune --dry-run\n  epoxy import config/ --prefix app/ --overwrite --prune --max-deletes 10 --strict-source\n  epoxy import epoxy.backup --only app/\n  epoxy import all.jsonl\n  epoxy import users.jsonl.gz --if-absent\n  epoxy import all.jsonl --prefix staging/\n  epoxy import app.jsonl --strip-prefix app/ --prefix app/ --overwrite --prune\n  consul kv export app/ | epoxy import -\n  etcdctl get /app/ --prefix -w json | epoxy import -",
    )
    .action(async (...all) => (await import("./import.ts")).importKeys(...all));
}
