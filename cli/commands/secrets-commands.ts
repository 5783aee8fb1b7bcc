/** The commands that create a cluster's secrets and certificates. */
import type { Command } from "commander";

export function registerSecretsCommands(program: Command): void {
  const secrets = program
    .command("secrets")
    .description("create a cluster's secrets and certificates");
  const add = (name: "generate" | "client" | "renew") =>
    secrets
      .command(name)
      .requiredOption("--out <folder>", "the folder with the CA and a folder for each datacenter")
      .option("--days <days>", "how long a certificate is valid", "730")
      .action(async (args: string[], _options, command: Command) =>
        (await import("./secrets.ts"))[name](args, command.opts()),
      );
  add("generate")
    .description(
      "write a CA, and the secrets and a certificate for each datacenter; never overwrites a file",
    )
    .argument(
      "<datacenters...>",
      "NAME=HOST[,HOST…], with every host name or IP address at which peers and clients reach it",
    )
    .addHelpText(
      "after",
      "\nRun it again with the same folder to add a datacenter.\n\nExamples:\n  epoxy secrets generate --out secrets paris=paris.example tokyo=tokyo.example,10.2.0.1 lima=lima.example\n  epoxy secrets generate --out secrets oslo=oslo.example",
    );
  add("client")
    .description("issue a certificate for an API client, into the folder clients/NAME")
    .argument("<names...>", "the name of each client")
    .addHelpText("after", "\nExample:\n  epoxy secrets client --out secrets orders");
  add("renew")
    .description("replace a certificate with a new one from the same CA, for the same key")
    .argument(
      "<names...>",
      "a datacenter's NAME, NAME=HOST[,HOST…] to change its hosts, or clients/NAME",
    )
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy secrets renew --out secrets paris tokyo clients/orders\n  epoxy secrets renew --out secrets lima=lima.example,10.3.0.1",
    );
}
