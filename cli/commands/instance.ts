import type { Client } from "../../epoxy-client/src/client.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import type { InstanceResponse } from "../../epoxy-client/src/core/types.ts";
import { jsonWith, notEpoxyFailure } from "../../epoxy-client/src/transport/outcome.ts";
import { withClient } from "../context.ts";
import { datacenterId } from "../datacenter-id.ts";
import { exit, UsageError } from "../exit.ts";
import { json, line, note, quote, table } from "../output.ts";

const TEXT_MAX = 60;

type Found = {
  readonly instance: InstanceResponse | null;
  readonly error: { readonly code: string; readonly message: string } | null;
};
type Seen = {
  readonly id: number;
  readonly name: string;
  readonly instance: InstanceResponse | null;
  readonly error: string | null;
};

/** For a member that the queried server did not know yet. */
const NOT_QUERIED: Found = { instance: null, error: { code: "notReady", message: "not queried" } };

export const instance = withClient<{ readonly recover?: boolean }>(async (context, [text = ""]) => {
  const { client, json: asJson } = context;
  const [, owner = "", slot = ""] = /^(.+)\.([1-9]\d{0,12})$/.exec(text) ?? [];
  if (slot === "")
    throw new UsageError(`a log entry is written R.SLOT, as in 1.7, not ${JSON.stringify(text)}`);
  const id = `${await datacenterId(client, owner)}.${slot}`;
  const decided = context.options.recover === true ? await client.recover(id) : null;
  const { replicas } = await client.cluster();
  const reports = await fetchReports(client, id);
  const found = replicas.map((member) => ({
    member,
    ...(reports.get(member.id) ?? NOT_QUERIED),
  }));
  const seen = found.map(({ member, instance, error }): Seen => {
    return { id: member.id, name: member.name, instance, error: error?.message ?? null };
  });
  if (asJson) json({ id, ...(decided === null ? {} : { recovered: decided }), replicas: seen });
  else {
    if (decided !== null)
      note(`decided: ${commandsText(decided)}, after ${depsText(decided.deps)}`);
    line(table(["id", "name", "status", "epoch", "ballot", "after", "commands"], seen.map(row)));
  }
  if (seen.some((each) => each.instance !== null)) return exit.done;
  // A learner has no log to read. A voter that is not ready has one, but does not show it.
  const hasNoLog = ({ member, error }: (typeof found)[number]) =>
    error?.code === "notReady" && member.status !== "active" && member.status !== "leaving";
  if (found.some((each) => each.error !== null && !hasNoLog(each))) return exit.unreachable;
  if (!asJson)
    note(
      "No datacenter has this entry in its log: either it was executed everywhere and dropped, or it never existed.",
    );
  return exit.conditionNotMet;
});

/** The instance at each datacenter, as gathered by the server that the user named. */
async function fetchReports(client: Client, id: string): Promise<ReadonlyMap<number, Found>> {
  type InstancesResponse = { readonly datacenters: readonly (Found & { readonly id: number })[] };
  const response = await client.raw(`/console/instances/${id}`);
  const body = jsonWith<InstancesResponse>("datacenters")(response);
  if (body === undefined) throw new NothingHappened(notEpoxyFailure(response));
  return new Map(body.datacenters.map((each) => [each.id, each]));
}

/** One line for each replica. --json prints all fields of the instance. */
function row({ id, name, instance: found, error }: Seen): (string | number)[] {
  if (found === null) return [id, name, error ?? "unknown here", "-", "-", "-", "-"];
  const moved =
    found.resubmittedAs === undefined || found.resubmittedAs === null
      ? ""
      : ` (again as ${found.resubmittedAs})`;
  return [
    id,
    name,
    `${found.status}${moved}`,
    found.epoch ?? "-",
    ballotText(found.ballot),
    depsText(found.deps),
    commandsText(found),
  ];
}

function ballotText(ballot: InstanceResponse["ballot"]): string {
  return ballot === undefined
    ? "-"
    : ballot.counter === 0
      ? "the owner's"
      : `${ballot.counter} of ${ballot.replica}`;
}

function depsText(deps: InstanceResponse["deps"]): string {
  if (deps === undefined) return "-";
  const all = [...deps.floor.map((name) => `all to ${name}`), ...deps.explicit];
  return all.length === 0 ? "none" : all.join(", ");
}

function commandsText({ commands, nop }: InstanceResponse): string {
  if (nop === true) return "Nop";
  if (commands === undefined || commands === null) return "not known here";
  return commands
    .map((command) =>
      "key" in command ? `${command.kind} ${shortened(quote(command.key))}` : command.kind,
    )
    .join(", ");
}

function shortened(text: string): string {
  return text.length > TEXT_MAX ? `${text.slice(0, TEXT_MAX)}…` : text;
}
