/**
 * The health of a cluster from one server's overview alone. A browser cannot reach the other
 * datacenters, as the commands do.
 */
import type {
  ClusterResponse,
  Member,
  Reconfiguration,
} from "../../epoxy-client/src/core/types.ts";
import { checkNameOf, clusterFindings } from "./checks.ts";
import { type Condition, classifyDatacenter } from "./condition.ts";
import { type Finding, finding, warningsAsProblems } from "./finding.ts";
import {
  type Health,
  type OwnView,
  reportedFields,
  withLeavingVoters,
  withOutlook,
} from "./member.ts";
import { STALLED_AFTER_MS } from "./stalls.ts";
import { type Summary, summarizeHealth } from "./summary.ts";

type Change = Omit<Reconfiguration, "phase"> & {
  readonly phase: string;
  readonly replicas: readonly {
    readonly name: string;
    readonly stage: string;
    readonly error: string | null;
  }[];
};
type Report = {
  readonly id: number;
  readonly error: string | null;
  readonly own:
    | (OwnView & {
        readonly warnings: readonly string[];
        readonly clockAheadMs?: number;
        readonly stuck: readonly { readonly instance: string; readonly sinceMs: number }[];
        readonly reconfiguration: Change | null;
      })
    | null;
};

export type Assessment = {
  /** With the state of membership changes, from the datacenter that reports it. */
  readonly cluster: ClusterResponse;
  readonly members: readonly (Health & { readonly condition: Condition })[];
  readonly summary: Summary;
  readonly findings: readonly Finding[];
  /**
   * The findings that are not ok. A cluster may have some although its summary is `healthy`, which
   * refers only to reads and writes.
   */
  readonly problems: readonly Finding[];
  /**
   * The findings of datacenters that are not ready through no fault of their own: they wait for a
   * quorum, or do not vote.
   */
  readonly waiting: readonly Finding[];
};

export function assess(overview: {
  readonly cluster: ClusterResponse;
  readonly datacenters: readonly Report[];
}): Assessment {
  const { datacenters } = overview;
  const change =
    datacenters.find(({ own }) => own?.reconfiguration != null)?.own?.reconfiguration ?? null;
  const cluster = { ...overview.cluster, reconfiguration: change as Reconfiguration | null };
  const reportOf = (wanted: number | null) => datacenters.find(({ id }) => id === wanted);
  const reported = cluster.replicas.map((member) =>
    healthOf(member, reportOf(member.id), reportOf(cluster.replica.id)),
  );
  const members = withOutlook(withLeavingVoters(reported, cluster, datacenters), datacenters);
  const summary = summarizeHealth(cluster, members, "console");
  // This server is the reference for the clocks.
  const unmeasured = members
    .filter(({ clockAheadMs }) => clockAheadMs === null)
    .map((member) => `${checkNameOf(member)} clock`);
  // The console has no exit code that scripts rely on, so it lists advisories with the problems.
  const findings = warningsAsProblems([
    ...clusterFindings(cluster, members, {
      certificates: [],
      fromServers: { store: true, temporal: true },
    }).filter(({ check }) => !unmeasured.includes(check)),
    ...failingSteps(change),
    // Without a quorum, stuck instances are an effect and not a cause.
    ...(summary.state === "unavailable" ? [] : stuckInstances(datacenters)),
  ]);
  return {
    cluster,
    members: members.map((member) => ({
      ...member,
      condition: classifyDatacenter(member, members),
    })),
    summary,
    findings,
    problems: findings.filter(({ ok }) => !ok),
    waiting: findings.filter(
      ({ ok, check }) =>
        ok && members.some((member) => !member.ready && checkNameOf(member) === check),
    ),
  };
}

function healthOf(member: Member, report: Report | undefined, here: Report | undefined): Health {
  const own = report?.own ?? null;
  const problems =
    own === null
      ? [`no report from ${member.peerUrl} (${report?.error ?? "not queried"})`]
      : own.problems;
  const common = reportedFields(member, report);
  return {
    ...common,
    status: own?.status ?? member.status,
    store: own?.store ?? null,
    reachable: own !== null,
    foreign: false,
    refuses: false,
    tlsHint: null,
    ready: problems.length === 0,
    problems,
    problemCodes: common.ownProblemCodes ?? ["unreachable"],
    warnings: own?.warnings ?? [],
    epoch: own?.epoch ?? null,
    roundTripMs: here?.own?.peers.find(({ id }) => id === member.id)?.roundTripMs ?? null,
    clockAheadMs: own?.clockAheadMs ?? null,
  };
}

/**
 * The coordinator retries a failing step forever, so the change stalls although every member may be
 * healthy.
 */
function failingSteps(change: Change | null): Finding[] {
  const remedy =
    "correct the cause, and the change continues by itself. `epoxy members cancel` cancels it";
  return (change?.replicas ?? []).flatMap(({ name, error }) =>
    error === null
      ? []
      : [finding("membership change", false, `the change of ${name} is stalled: ${error}`, remedy)],
  );
}

function stuckInstances(reports: readonly Report[]): Finding[] {
  const [first] = reports
    .flatMap(({ own }) => own?.stuck ?? [])
    .filter(({ sinceMs }) => sinceMs >= STALLED_AFTER_MS);
  if (first === undefined) return [];
  const found = `log entry ${first.instance} has been undecided for over ${STALLED_AFTER_MS / 1_000} s`;
  return [
    finding(
      "instances",
      false,
      found,
      `run \`epoxy instance ${first.instance} --recover\`, or recover it under Diagnostics`,
    ),
  ];
}
