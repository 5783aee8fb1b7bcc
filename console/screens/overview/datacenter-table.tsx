/** The load and the store of each datacenter. */
import type { JSX } from "preact";
import type { Assessment } from "../../../admin/health/assess.ts";
import { hasManyLearners } from "../../../admin/health/learners.ts";
import type { Figures } from "../../../server/telemetry/figures.ts";
import type { ClusterState } from "../../core/cluster.ts";
import { formatBytes, formatCount, formatDuration } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import type { Sample } from "../../core/traffic.ts";
import { verdictOfMember } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";

type Props = {
  readonly members: Assessment["members"];
  readonly state: ClusterState;
  readonly latest: Sample | undefined;
};
type TableProps = Props & { readonly columns: readonly string[] };

const COLUMNS = ["Writes/s", "Reads/s", "Write p50", "Write p99", "Fast path", "Log lag", "Keys"];
/** A learner takes no writes. */
const LEARNER_COLUMNS = ["Reads/s", "Log lag", "Keys"];

export function DatacenterTables(props: Props): JSX.Element {
  const { members } = props;
  if (!hasManyLearners(members)) return <Table {...props} title="Datacenters" columns={COLUMNS} />;
  const voters = members.filter(({ votes }) => votes);
  const learners = members.filter(({ votes }) => !votes);
  return (
    <>
      <Table {...props} title="Voters" members={voters} columns={COLUMNS} />
      <Table {...props} title="Learners" members={learners} columns={LEARNER_COLUMNS} />
    </>
  );
}

function Table({
  title,
  members,
  ...common
}: TableProps & { readonly title: string }): JSX.Element {
  return (
    <Card title={title} actions={<a href={hrefOf("datacenters")}>Details</a>}>
      <table class="stacked load">
        <thead>
          <tr>
            <th scope="col">Name</th>
            <th scope="col">Health</th>
            {common.columns.map((column) => (
              <th key={column} scope="col" class="number">
                {column}
              </th>
            ))}
            <th scope="col">Store</th>
          </tr>
        </thead>
        <tbody>
          {members.map((member) => (
            <Row key={member.id} member={member} {...common} />
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function Row({
  member,
  state,
  latest,
  columns,
}: Omit<TableProps, "members"> & { readonly member: Props["members"][number] }): JSX.Element {
  const ownOf = (wanted: number | null) => state.datacenters.find(({ id }) => id === wanted)?.own;
  const here = state.cluster.replica.id;
  const figures = ownOf(member.id)?.figures;
  const rates = latest?.rates[member.id];
  // A learner does not know the lag of another one, but the coordinator's datacenter does.
  const lagSeenBy = (witness: number | null) =>
    ownOf(witness)?.peers.find(({ id, reachable }) => id === member.id && reachable)?.lag;
  // Under load, a member that does not count as lagging still trails by a heartbeat.
  const trails = member.id === here ? 0 : (lagSeenBy(here) ?? lagSeenBy(state.cluster.coordinator));
  const lag = member.lag === undefined ? trails : member.lag.instances;
  const shown = (value: number | null | undefined, format = formatCount) =>
    value == null ? "–" : format(value);
  const cells = [
    shown(rates?.writes),
    shown(figures && rates?.reads),
    shown(rates?.p50, formatDuration),
    shown(rates?.p99, formatDuration),
    shown(figures && fastPercent(figures), (percent) => `${formatCount(percent)}%`),
    shown(lag),
    shown(figures?.usage.keys),
  ];
  const { tone, label } = verdictOfMember(member);
  return (
    <tr data-name={member.name}>
      <th scope="row">{member.name}</th>
      <td>
        <Badge tone={tone}>{label}</Badge>
      </td>
      {columns.map((column) => (
        <td key={column} class="number" data-label={column}>
          {cells[COLUMNS.indexOf(column)]}
        </td>
      ))}
      <td>
        {member.store === null ? (
          "–"
        ) : (
          <StoreUsage name={member.name} store={member.store} usage={figures?.usage} />
        )}
      </td>
    </tr>
  );
}

function fastPercent({ commits: { fast, slow, recovered } }: Figures): number | null {
  return fast + slow + recovered === 0 ? null : (100 * fast) / (fast + slow + recovered);
}

function StoreUsage({
  name,
  store,
  usage,
}: {
  readonly name: string;
  readonly store: string;
  readonly usage: Figures["usage"] | undefined;
}): JSX.Element {
  if (usage?.usedBytes == null) return <>{store}</>;
  const { usedBytes, capacityBytes } = usage;
  return (
    <>
      {store}, {formatBytes(usedBytes)}
      {capacityBytes !== null && (
        <>
          <span class="muted"> of {formatBytes(capacityBytes)}</span>
          <meter
            aria-label={`Store usage of ${name}`}
            value={usedBytes / capacityBytes}
            low={0.8}
            high={0.9}
            optimum={0}
          />
        </>
      )}
    </>
  );
}
