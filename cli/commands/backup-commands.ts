/** The arguments and help of `epoxy backup` and `epoxy restore`. */
import { type Command, Option } from "commander";
import { withClientOptions } from "../client-options.ts";

export const redisOption = "like --store, for Redis only (or EPOXY_REDIS, or REDIS_URL)";
export const configOption = (what: string) => `take ${what} from this config file of a server`;
export const failoverOption =
  "PostgreSQL: the failover setting of the servers, synchronous or storage (or EPOXY_FAILOVER)";

export function registerBackupCommands(program: Command): void {
  withClientOptions(program.command("backup <file>"))
    .description(
      "write a consistent snapshot of all keys (- for standard output); exit code 4 without a quorum",
    )
    .addOption(
      new Option("--strict", "the default: fail without every acknowledged write").hideHelp(),
    )
    .addOption(
      new Option(
        "--incomplete",
        "save what a datacenter has although it lacks a quorum or has lost records; replaces no backup",
      ).conflicts("strict"),
    )
    .option("--no-confirm", "do not count this backup for the alerts, as its reader may still fail")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy --api http://127.0.0.1:7120 backup epoxy.backup\n  epoxy backup survivor.backup --incomplete\n  epoxy backup - | gzip > epoxy.backup.gz",
    )
    .action(async (...all) =>
      (await import("./backup.ts")).backup(...(all as unknown as [string, object, Command])),
    );
  program
    .command("restore <file>")
    .description(
      "write a backup (- for standard input) into an empty store, to start a new cluster with it",
    )
    .option("--config <file>", configOption("the store"))
    .option(
      "--store <url>",
      "the empty Redis or PostgreSQL schema, with the settings that a server needs (or EPOXY_STORE)",
    )
    .option("--redis <url>", redisOption)
    .option("--failover <mode>", failoverOption)
    .option(
      "--bump-versions <n>",
      "add this to the version of every key, so that versions read after the backup do not match again (default: 1000000)",
    )
    .option(
      "--tokens-above <token>",
      "issue only fencing tokens above this one; rarely needed (see below)",
    )
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      "\nFencing tokens of the new cluster start from its clock. Use --tokens-above if that clock is or was\nwrong, or if an earlier restore used --tokens-above or a large --bump-versions.\n" +
        "\nExamples:\n  epoxy restore epoxy.backup --store redis://127.0.0.1:6379\n  gzip -dc epoxy.backup.gz | epoxy restore - --store postgres://epoxy@127.0.0.1:5432/epoxy",
    )
    .action(async (file, options) => (await import("./restore.ts")).restore(file, options));
}
