/** The commands that run processes: a server, a worker, a local cluster, the demo. */
import { type Command, Option } from "commander";
import { DEFAULT_CAPACITY } from "../../consul/rules/limits.ts";
import { DECLARATIONS, dashed, SETTINGS } from "../../server/settings/table.ts";
import { withClientOptions } from "../client-options.ts";
import { ROLES } from "../start/messages.ts";
import { registerDevCommands } from "./dev-commands.ts";

const SERVER_SETTINGS = DECLARATIONS.filter(([, { isForWorker }]) => !isForWorker);
const ALL_SETTINGS = [
  ...SERVER_SETTINGS,
  ...DECLARATIONS.filter(([, { isForWorker }]) => isForWorker),
];

/**
 * Commander is given no defaults, since they would override the environment and the config file.
 */
function withSettings(command: Command, settings = ALL_SETTINGS): Command {
  for (const [setting, { arg = "", help, default: fallback = "" }] of settings)
    if (help !== undefined)
      command.option(`--${dashed(setting)} ${arg}`.trim(), help.replace("%s", fallback));
  return command;
}

export function registerProcessCommands(program: Command): void {
  withSettings(program.command("start"))
    .description(
      "run a datacenter's server and worker as one service, and restart them if they crash",
    )
    .addOption(new Option("--child <role>").choices(ROLES).hideHelp())
    .addOption(new Option("--awaits-files").hideHelp())
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy start --config /etc/epoxy/epoxy.json\n  epoxy start --name paris --store redis://127.0.0.1:6379 --temporal 127.0.0.1:7233",
    )
    .action(async (_options, command: Command) =>
      (await import("./start.ts")).start(command.opts()),
    );
  withClientOptions(program.command("health"))
    .description(
      "probe one server, for container health checks: exit with 0 if it is ready, and with 1 if not",
    )
    .option("--live", "check only that the process responds (/healthz)")
    .option("--allow-joining", "also succeed while the datacenter has not become a voter yet")
    .option("--for-reads", "also succeed at a learner that can serve linearizable reads")
    .option("--config <file>", "the server's config file (or EPOXY_CONFIG)")
    .option("--api-listen <host:port>", "the server's listen address (or EPOXY_API_LISTEN)")
    .addHelpText(
      "after",
      "\nWithout --api and EPOXY_API, it probes the server that the local settings describe. It needs no token.\n\nExamples:\n  epoxy health\n  epoxy health --allow-joining --config /etc/epoxy/epoxy.json\n  epoxy health --live --api http://10.1.0.1:7110",
    )
    .action(async (options, command: Command) =>
      (await import("./health.ts")).health(options, command),
    );
  withSettings(program.command("server"), SERVER_SETTINGS)
    .description("run a server process of a datacenter")
    .addHelpText(
      "after",
      "\nWithout --bootstrap, a new datacenter waits as `joining` until it is added to a cluster.\n\nExamples:\n  epoxy server --bootstrap --name paris --store redis://127.0.0.1:6379 --temporal 127.0.0.1:7233\n  epoxy server --name lima --store postgres://epoxy@127.0.0.1:5432/epoxy\n  epoxy server --name tokyo",
    )
    .action(async (_options, command: Command) =>
      (await import("./server.ts")).server(command.opts()),
    );
  withSettings(program.command("worker"))
    .description(
      "run a worker process of a datacenter, which executes its workflows and activities",
    )
    .addHelpText(
      "after",
      "\nExample:\n  epoxy worker --name paris --store redis://127.0.0.1:6379 --temporal 127.0.0.1:7233",
    )
    .action(async (_options, command: Command) =>
      (await import("./worker.ts")).worker(command.opts()),
    );
  withSettings(program.command("config").description("the settings of a server").command("check"))
    .description("show the settings that a server would use, or the errors in them")
    .option("--json", "print JSON")
    .addHelpText(
      "after",
      "\nExamples:\n  epoxy config check --config epoxy.json\n  EPOXY_NAME=paris epoxy config check --json",
    )
    .action(async (_options, command: Command) =>
      (await import("./config.ts")).checkConfig(command.opts()),
    );
  const gateway = withClientOptions(program.command("consul-gateway"))
    .description(
      "serve Consul's KV, session and transaction API, for tools such as Patroni, OpenTofu and Traefik",
    )
    .option("--listen <host:port>", "listen here for Consul's clients", "127.0.0.1:8500")
    .option(
      "--datacenter <name>",
      "the Consul datacenter that clients may name; the same in all regions",
      "dc1",
    )
    .option("--tls-cert <file>", "TLS for Consul's clients: the certificate (PEM)")
    .option("--tls-key <file>", "and its key")
    .option("--tls-ca <file>", "require client certificates from this CA")
    .option(
      "--max-blocked-queries <n>",
      "refuse further blocking queries at this gateway",
      String(DEFAULT_CAPACITY.blockedQueries),
    )
    .option(
      "--max-sessions <n>",
      "refuse further sessions once the cluster has this many",
      String(DEFAULT_CAPACITY.sessions),
    )
    .option("--follow-restores", "serve a new cluster once it has replaced the one at --api")
    .option("--audit-log <where>", "log writes and denials: stdout, an absolute path, or off")
    .option("--audit-aggregate-denials", SETTINGS.auditAggregateDenials.help)
    .option("--insecure", "serve other machines without a token and TLS")
    .addHelpText(
      "after",
      "\nIts token needs the scope write for all keys.\n\nExamples:\n  epoxy consul-gateway --api http://127.0.0.1:7110,http://127.0.0.1:7120\n  epoxy consul-gateway --listen 0.0.0.0:8501 --token-file token --tls-cert cert.pem --tls-key key.pem",
    )
    .action(async (options, command: Command) =>
      (await import("./consul-gateway.ts")).consulGateway(options, command),
    );
  // The gateway's timeouts are fixed, and it prints no response. Both flags are still parsed, since
  // scripts may give them.
  for (const option of gateway.options)
    if (option.long === "--timeout" || option.long === "--json") option.hideHelp();
  registerDevCommands(program);
}
