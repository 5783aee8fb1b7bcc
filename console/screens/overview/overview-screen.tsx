import "./overview.css";
import type { JSX } from "preact";
import type { Assessment } from "../../../admin/health/assess.ts";
import { coordinatorName, describeChange } from "../../../admin/health/describe-change.ts";
import { learnerOf } from "../../../admin/health/learners.ts";
import { useCluster } from "../../core/cluster.ts";
import { useHealth } from "../../core/health.ts";
import { hrefOf, type Route } from "../../core/router.ts";
import { useTraffic } from "../../core/use-traffic.ts";
import { Clause, Sentence, verdictOf } from "../../ui/health.tsx";
import { Card, Empty, PageHeader } from "../../ui/layout.tsx";
import { DatacenterTables } from "./datacenter-table.tsx";
import { MemberList } from "./member-list.tsx";
import { ContentsCard, LagCard } from "./outlook-cards.tsx";
import { Topology } from "./topology.tsx";
import { LatencyChart, TrafficChart } from "./traffic-charts.tsx";

export function OverviewScreen({ route }: { readonly route: Route }): JSX.Element {
  const { data, error } = useCluster();
  const health = useHealth();
  const samples = useTraffic(data);
  if (data === undefined || health === undefined)
    return (
      <>
        <PageHeader title="Overview" />
        {error === null && <Empty>Querying the datacenters…</Empty>}
      </>
    );
  const { cluster, members } = health;
  return (
    <>
      <PageHeader title="Overview">
        {members.length > 0
          ? `Cluster ${cluster.name} · epoch ${cluster.epoch} · coordinator in ${coordinatorName(cluster)}`
          : undefined}
      </PageHeader>
      <Headline health={health} isStale={error !== null} />
      {members.length > 0 && (
        <>
          {health.problems.length > 0 && <Problems health={health} />}
          <LagCard members={members} />
          <div class="overview-panels">
            <Card
              title="Round trips"
              actions={<a href={hrefOf("diagnostics", { tab: "network" })}>Matrix</a>}
            >
              <Topology members={members} state={data} />
            </Card>
            <TrafficChart samples={samples} />
            <LatencyChart samples={samples} members={members} route={route} />
          </div>
          <DatacenterTables members={members} state={data} latest={samples.at(-1)} />
          <ContentsCard members={members} />
        </>
      )}
    </>
  );
}

function Headline({
  health,
  isStale,
}: {
  readonly health: Assessment;
  readonly isStale: boolean;
}): JSX.Element {
  const { tone, label } = isStale
    ? { tone: "neutral", label: "Last known state" }
    : verdictOf(health);
  const { cluster, summary } = health;
  return (
    <div class={`headline ${tone}`}>
      <p role="status">
        <strong>{label}</strong> <Sentence text={summary.text} />
      </p>
      {(cluster.reconfiguration?.phase ?? "settled") !== "settled" && (
        <p>
          In progress: {describeChange(cluster)}.{" "}
          <a href={hrefOf("datacenters")}>Follow the change</a>
        </p>
      )}
    </div>
  );
}

function Problems({ health }: { readonly health: Assessment }): JSX.Element {
  const items = health.problems.map((problem, i) => ({
    votes: learnerOf(problem, health.members) === undefined,
    element: (
      <li key={`${i} ${problem.check}`}>
        <strong>{problem.check}</strong>
        <div>
          <p>
            <Clause text={problem.found} />
          </p>
          {problem.fix && (
            <p class="muted">
              <Sentence text={problem.fix} />
            </p>
          )}
        </div>
      </li>
    ),
  }));
  return (
    <Card title="Problems" actions={<a href={hrefOf("diagnostics")}>All checks</a>}>
      <MemberList kind="problems" items={items} />
    </Card>
  );
}
