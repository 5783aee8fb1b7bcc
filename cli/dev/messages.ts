/** What `epoxy dev`, its subcommands and the demo print for people. */
import { quantity } from "../../lib/input/quantity.ts";
import { shellWord } from "../../lib/input/shell-word.ts";
import { table } from "../output.ts";
import { directCommand, type Invocation } from "./invocation.ts";
import { defaultPort } from "./layout.ts";
import type { Operation, Outcome, Voters } from "./operation-types.ts";
import type { ClusterView } from "./view.ts";

export type Running = {
  readonly view: ClusterView;
  readonly port: number;
  readonly folder: string;
  readonly isTemporary: boolean;
  readonly regions: readonly string[] | null;
};

/** The console's URL, commands to try, and the datacenters. */
export function banner(
  { view, port, folder, isTemporary, regions }: Running,
  { epoxy }: Invocation,
): string {
  const members = view.datacenters.filter(({ status }) => status === "active");
  const first = members[0] ?? view.datacenters[0];
  const last = members.at(-1) ?? first;
  const trust = view.ca === undefined ? "" : `NODE_EXTRA_CA_CERTS=${shellWord(view.ca)} `;
  const rows = view.datacenters.map(({ id, name, status, api, consul, store }, index) => [
    id,
    name,
    ...(regions === null ? [] : [regions[index] ?? ""]),
    status,
    api,
    ...(consul === undefined ? [] : [consul]),
    store,
  ]);
  const storeHeading = view.datacenters.every(({ redis }) => redis !== undefined)
    ? "redis"
    : "store";
  const gateway = first?.consul;
  const consulHeading = gateway === undefined ? [] : ["consul"];
  const consulTrust = view.ca === undefined ? "" : ` CONSUL_CACERT=${shellWord(view.ca)}`;
  const edge = view.datacenters.find(({ status }) => status === "learning");
  return [
    `Console: ${view.console}`,
    "",
    "Try in another terminal:",
    `  ${trust}${epoxy} --api ${first?.api} put greeting hello`,
    `  ${trust}${epoxy} --api ${last?.api} get greeting`,
    ...(edge === undefined
      ? []
      : [
          `  ${trust}${epoxy} --api ${edge.api},${first?.api} get greeting --max-age 1s --read-from-learners`,
        ]),
    ...(epoxy === directCommand ? [`For a shorter command: alias epoxy=${shellWord(epoxy)}`] : []),
    "",
    // Aligned and with headings in a pipe too. Programs use --json.
    table(
      [
        "id",
        "name",
        ...(regions === null ? [] : ["region"]),
        "status",
        "api",
        ...consulHeading,
        storeHeading,
      ],
      rows,
      true,
    ),
    "",
    ...(gateway === undefined
      ? []
      : [`Consul clients: export CONSUL_HTTP_ADDR=${gateway}${consulTrust}`]),
    `Temporal UI:    ${view.temporal.ui}`,
    `Data and logs:  ${folder}${isTemporary ? " (deleted on exit)" : ""}`,
    `Test a failure: ${controlCommand(epoxy, `stop ${last?.name}`, port)}`,
    "Press Ctrl-C to stop the cluster.",
  ].join("\n");
}

/** A subcommand of `epoxy dev` for the cluster on this port. */
export function controlCommand(epoxy: string, words: string, port: number): string {
  return `${epoxy} dev ${words}${port === defaultPort ? "" : ` --port ${port}`}`;
}

/** What an operation did, and what that means for writes. */
export function outcomeText(kind: Operation["kind"], { datacenter, voters }: Outcome): string {
  const { name, api, region, redis, consul } = datacenter;
  const at = consul === undefined ? api : `${api}, with a Consul gateway at ${consul}`;
  const what = {
    add: `Added ${name}${region === undefined ? "" : ` in ${region}`}${redis === undefined ? " with PostgreSQL" : ""} as a voter, at ${at}.`,
    stop: `Stopped ${name}. Its data is kept.`,
    start: `Started ${name}, at ${at}.`,
  };
  return `${what[kind]} ${voters.running} of ${quantity(voters.total, "voter is", "voters are")} running${consequence(voters)}.`;
}

function consequence({ running, quorum }: Voters): string {
  if (running < quorum)
    return `: there is no quorum, so writes fail until ${quantity(quorum, "is", "are")} running`;
  return running === quorum ? ": one more failure stops writes" : "";
}
