/** Registers `epoxy dev`, its subcommands, and the demo. */
import type { Command } from "commander";
import type { Operation } from "../dev/operation-types.ts";
import { parseStore } from "../dev/stores.ts";
import { refuseUnknownCommand } from "../unknown-command.ts";

export function registerDevCommands(program: Command): void {
  const dev = program
    .command("dev")
    .enablePositionalOptions()
    .description(
      "run a whole cluster on this machine: each datacenter with its own database, servers and worker, and one Temporal",
    )
    .option("--datacenters <n>", "voting datacenters (default 3)")
    .option(
      "--store <store>",
      "the database of each datacenter: redis or postgres, or a list as in redis,redis,postgres (default redis)",
    )
    .option("--servers <k>", "server processes in each datacenter, at most 3 (default 1)")
    .option(
      "--learners <l>",
      "edge regions: additional datacenters that serve reads but do not vote (default 0)",
    )
    .option(
      "--port <p>",
      "datacenter i serves clients on P+10i, peers on P+10i+1, its database on P+10i+2, its worker's metrics on P+10i+9; Temporal on P+1, its UI on P+2 (default 7100)",
    )
    .option(
      "--wan <regions>",
      "a region for each datacenter, as in CA,VA,EU: delays messages like the distances between them (list shows the regions)",
    )
    .option(
      "--tls",
      "use TLS for clients and between datacenters, with certificates made for this machine",
    )
    .option(
      "--consul",
      "run a gateway with Consul's API for each datacenter, on P+10i+5 (P+10i+3 with several servers)",
    )
    .option(
      "--memory",
      "run one server that keeps nothing and needs neither a database nor Temporal, for tests; it serves on P+10, or on a free port with --port 0",
    )
    .option("--no-restart", "do not restart a process that dies")
    .option("--json", "print one line of JSON when the cluster is up, and then one for each event")
    .option("--verbose", "show each step of the start")
    .option(
      "--data <dir>",
      "keep the state in this folder, and continue from it (default: a temporary folder, deleted on exit)",
    )
    .addHelpText(
      "after",
      "\nRun the subcommands in another terminal, while the cluster runs.\n" +
        "\nEach Redis runs with the files of deploy/redis, but also accepts redis-cli without a password.\n" +
        "Each PostgreSQL runs with the files of deploy/postgres, but the role epoxy needs no password.\n" +
        "\nExamples:\n  epoxy dev\n  epoxy dev --memory\n  epoxy dev --store postgres\n" +
        "  epoxy dev --datacenters 5 --wan CA,VA,EU,OR,JP\n  epoxy dev --data ./cluster --no-restart --json\n" +
        "  epoxy dev stop dc-3",
    )
    .action(async (_options, command: Command) => {
      // A mistyped subcommand arrives as an argument.
      if (command.args[0] !== undefined) refuseUnknownCommand(command, command.args[0]);
      if (command.opts()["memory"] !== true) return (await import("./dev.ts")).dev(command.opts());
      refuseClusterOptions(command);
      await (await import("./dev-memory.ts")).devMemory(command.opts());
    });
  registerOperations(dev);
  // Set last, because subcommands inherit the setting when they are created.
  dev.allowExcessArguments();
  program
    .command("demo", { hidden: true })
    .description("a guided tour of a local cluster (npm run demo)")
    .option("--exit", "stop at the end, with exit code 0 only if every step succeeded")
    .option("--port <p>", "as in epoxy dev (default 7100)")
    .option("--verbose", "show each step of the start")
    .action(async (_options, command: Command) => (await import("./demo.ts")).demo(command.opts()));
}

/** Ignoring `--data` or `--store` would let the user believe that the data is kept. */
function refuseClusterOptions(dev: Command): void {
  const given = dev.options.find(
    (option) =>
      dev.getOptionValueSource(option.attributeName()) === "cli" &&
      !["--memory", "--port", "--json"].includes(option.long ?? ""),
  );
  if (given !== undefined)
    dev.error(
      `error: ${given.long} cannot be used with --memory, which runs one server and keeps nothing`,
    );
}

function registerOperations(dev: Command): void {
  const withShared = (command: Command) =>
    command
      .option("--port <p>", "the --port of the running cluster (default 7100)")
      .option("--json", "print the result as JSON");
  withShared(dev.command("add"))
    .description("add a datacenter to the running cluster, and wait until it votes")
    .option(
      "--region <region>",
      "its region, if the cluster runs with --wan (default: the next unused one)",
    )
    .option(
      "--store <store>",
      "its database: redis or postgres (default: that of the last datacenter)",
    )
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy dev add\n  epoxy dev add --store postgres\n  epoxy dev add --port 8100 --region JP",
    )
    .action(
      (
        { region, store = dev.opts()["store"] }: { region?: string; store?: string },
        command: Command,
      ) =>
        control(
          {
            kind: "add",
            region: region ?? null,
            ...(store === undefined ? {} : { store: parseStore(store) }),
          },
          dev,
          command,
        ),
    );
  withShared(dev.command("stop <datacenter>"))
    .description("stop the processes of a datacenter, and keep its data")
    .addHelpText("after", "\nExample:\n  epoxy dev stop dc-3")
    .action((name: string, _options, command: Command) =>
      control({ kind: "stop", name }, dev, command),
    );
  withShared(dev.command("start <datacenter>"))
    .description("start a stopped datacenter again, and wait until it is ready")
    .addHelpText("after", "\nExample:\n  epoxy dev start dc-3")
    .action((name: string, _options, command: Command) =>
      control({ kind: "start", name }, dev, command),
    );
}

async function control(operation: Operation, dev: Command, command: Command): Promise<void> {
  // If `epoxy dev --data DIR stop dc-3` ignored the option, it could stop a datacenter of another
  // cluster.
  const misplaced = dev.options.find(
    (option) =>
      dev.getOptionValueSource(option.attributeName()) === "cli" &&
      !command.options.some(({ long }) => long === option.long),
  );
  if (misplaced !== undefined)
    command.error(
      `error: ${misplaced.long} only applies when a cluster starts; --port selects a running one`,
    );
  await (await import("./dev-control.ts")).control(operation, {
    ...command.optsWithGlobals(),
    ...command.opts(),
  });
}
