import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { conditionOf } from "../../health/condition.ts";
import { coordinatorName, describeChange } from "../../health/describe-change.ts";
import { describeLag } from "../../health/lag.ts";
import { type Health, namesByStore, reachesQuorum, WORKER_REMEDY } from "../../health/member.ts";
import { describeRetainedLog, describeSpace } from "../../health/space.ts";
import { summarize } from "../../health/summary.ts";
import { withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { healthOfAll } from "../health.ts";
import { io } from "../io.ts";
import { json, line, note, type Row, table } from "../output.ts";

const exitOfCheck = {
  healthy: exit.done,
  degraded: exit.conditionNotMet,
  unavailable: exit.unreachable,
} as const;

export const status = withClient<{ readonly check?: boolean }>(async (context) => {
  const { cluster, members } = await healthOfAll(context);
  const { state, text } = summarize(members);
  // Such a voter reaches a quorum, even if some of that quorum cannot be reached from here.
  const quorum = members.some((member) => member.votes && reachesQuorum(member));
  const isCheck = context.options.check === true;
  if (context.json) {
    json({
      clusterId: cluster.clusterId,
      name: cluster.name,
      epoch: cluster.epoch,
      coordinator: cluster.coordinator,
      quorum,
      replicas: members.map((member) => ({ ...member, health: conditionOf(member, members) })),
      reconfiguration: cluster.reconfiguration,
      state,
      summary: text,
    });
  } else if (isCheck) {
    for (const member of members) printAdvisories(member);
    line(text);
  } else {
    if (members.length > 0) printDetails(cluster, members);
    note(text);
  }
  if (isCheck) return exitOfCheck[state];
  return quorum ? exit.done : exit.unreachable;
});

function printDetails(cluster: ClusterResponse, members: readonly Health[]): void {
  const rows = members.map((member) =>
    io().stdout.isTTY ? terminalRow(member, members) : pipedRow(member),
  );
  line(table(["id", "name", "role", "health", "epoch", "latency", "api"], rows));
  for (const { name, space } of members)
    if (space !== undefined) note(`store of ${name}: ${describeSpace(space)}`);
  for (const member of members) {
    const { name, problems, stalls, lag, space, warnings = [], settingsProblems = [] } = member;
    // A learner is never ready, and that is not a problem.
    const faults = conditionOf(member, members) === "ready" ? [] : problems;
    if (member.hasWorker === false) note(`${name}: it has no worker: ${WORKER_REMEDY}`);
    for (const text of [
      ...faults,
      ...stalls.map(({ found }) => found),
      ...warnings,
      ...settingsProblems,
    ])
      note(`${name}: ${text}`);
    printAdvisories(member);
    for (const text of [space && describeRetainedLog(space), lag && describeLag(lag)])
      if (text != null) note(`${name}: ${text}`);
  }
  const stores = namesByStore(members);
  // Redis is the default, so a cluster that uses nothing else needs no line.
  if (stores.some(([store]) => store !== "Redis"))
    note(`stores: ${stores.map(([store, names]) => `${store} in ${names.join(", ")}`).join("; ")}`);
  note(
    `cluster: ${cluster.name}, epoch: ${cluster.epoch}, coordinator: ${coordinatorName(cluster)}`,
  );
  if (cluster.reconfiguration?.phase !== "settled") note(describeChange(cluster));
}

function printAdvisories({ name, advisories = [] }: Health): void {
  for (const { message } of advisories) note(`${name}: ${message}`);
}

function terminalRow(member: Health, all: readonly Health[]): Row {
  const { id, name, apiUrl, epoch, roundTripMs, votes } = member;
  const role = votes ? "voter" : member.status === "learning" ? "learner" : member.status;
  return [
    id,
    name,
    role,
    conditionOf(member, all),
    epoch ?? "-",
    roundTripMs === null ? "-" : `${roundTripMs.toFixed(0)} ms`,
    apiUrl,
  ];
}

/** Scripts parse these columns, so their values must not change. */
function pipedRow(member: Health): Row {
  const { id, name, apiUrl, epoch, roundTripMs } = member;
  const ready = member.reachable
    ? member.ready
      ? "yes"
      : "no"
    : member.refuses
      ? "refuses"
      : "unreachable";
  return [
    id,
    name,
    member.status,
    ready,
    epoch ?? "-",
    roundTripMs === null ? "-" : roundTripMs.toFixed(0),
    apiUrl,
  ];
}
