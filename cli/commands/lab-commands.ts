/** The commands that need no cluster: the latency lab and the planner. */

import type { Command } from "commander";
import { refuseUnknownCommand } from "../unknown-command.ts";

export function registerLabCommands(program: Command): void {
  registerLab(program);
  registerPlan(program);
}

function registerLab(program: Command): void {
  const lab = program
    .command("lab")
    .description(
      "estimate latencies: runs this protocol and others between regions in virtual time",
    )
    .option(
      "--regions <names>",
      "a region for each datacenter (default CA,VA,EU; --regions list shows the built-in ones)",
    )
    .option(
      "--matrix <file>",
      'round trips in milliseconds instead of the built-in ones: {"paris-tokyo": 220, …} or {"us-east-1": {"eu-west-1": 70, …}, …}',
    )
    .option(
      "--protocols <names>",
      "protocols to run, or all (default epaxos-star, the one that ships)",
    )
    .option("--leader <region>", "the leader's region for multi-paxos (default the first region)")
    .option("--reads <share>", "share of reads, from 0 to 1 (default 0)")
    .option("--conflicts <share>", "share of operations on one hot key, from 0 to 1 (default 0.02)")
    .option(
      "--hot-key-at <region>",
      "send all writes of the hot key to this datacenter (default: each client's own)",
    )
    .option("--zipf <exponent>", "choose keys by Zipf's law instead, for example 0.9")
    .option("--keys <n>", "number of keys with --zipf (default 1000000)")
    .option("--clients <n>", "clients in each region, each with one request at a time (default 16)")
    .option(
      "--rate <n>",
      "operations a second in each region at random times, instead of --clients",
    )
    .option("--seconds <n>", "measured virtual time (default 10)")
    .option("--overhead <ms>", "time to handle a message, added to its travel time (default 0)")
    .option(
      "--jitter <share>",
      "random delay of a message, as a share of its travel time (default 0)",
    )
    .option("--down <region>", "a datacenter that is down all the time; only for epaxos-star")
    .option("--seed <n>", "the same seed gives the same figures (default 1)")
    .option("--svg <file>", "draw the percentiles of each region")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy lab --regions CA,VA,EU,OR,JP --conflicts 0.25\n  epoxy lab --protocols all --zipf 0.9 --reads 0.5 --svg lab.svg\n  epoxy lab --regions CA,VA,EU --down VA",
    )
    .allowExcessArguments()
    .action(async (_options, command: Command) => {
      // An argument here is a mistyped subcommand.
      const [mistyped] = command.args;
      if (mistyped !== undefined) refuseUnknownCommand(command, mistyped);
      await (await import("./lab.ts")).lab(command.opts());
    });
  lab
    .command("revisited")
    .description(
      "repeat the comparison of EPaxos Revisited with all protocols: five regions, reads and writes, Zipf keys",
    )
    .option("--seconds <n>", "virtual time of each run (default 5)")
    .option("--clients <n>", "clients in each region, each with one request at a time (default 10)")
    .option("--seed <n>", "the same seed gives the same figures (default 1)")
    .option("--svg <file>", "draw the percentiles")
    .option("--json", "print JSON")
    .addHelpText("after", "\nExample:\n  epoxy lab revisited --seconds 5 --svg revisited.svg")
    .action(async (_options, command: Command) =>
      (await import("./lab.ts")).revisited(command.opts()),
    );
  lab
    .command("thrifty")
    .description(
      "show which fast paths survive two crashes of five: the paper's, example 3 of EPaxos Revisited, and Epoxy's",
    )
    .option("--json", "print JSON")
    .addHelpText("after", "\nExample:\n  epoxy lab thrifty")
    .action(async (_options, command: Command) =>
      (await import("./lab.ts")).thrifty(command.opts()),
    );
}

function registerPlan(program: Command): void {
  program
    .command("plan")
    .description(
      "rank placements and cluster sizes by the users' latency, also with one datacenter down",
    )
    .requiredOption(
      "--users <regions>",
      "the regions of the users, with optional weights: CA:3,EU:2,JP",
    )
    .option(
      "--candidates <regions>",
      "possible regions of datacenters (default: all of the matrix)",
    )
    .option("--sizes <n,…>", "numbers of datacenters (default 3,5)")
    .option("--matrix <file>", "as in epoxy lab")
    .option("--conflicts <share>", "share of writes that take a second round (default 0.02)")
    .option("--top <n>", "how many to print (default 10)")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy plan --users CA:3,EU:2,JP\n  epoxy plan --users EU --candidates CA,VA,EU,OR --sizes 3",
    )
    .action(async (_options, command: Command) => (await import("./plan.ts")).plan(command.opts()));
}
