/** The round trip from each datacenter to each other one. */
import type { JSX } from "preact";
import { hasManyLearners } from "../../../admin/health/learners.ts";
import type { Member } from "../../../epoxy-client/src/core/types.ts";
import type { ClusterState } from "../../core/cluster.ts";
import { formatDuration } from "../../core/format.ts";
import { Card, Empty } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";

export function Matrix({
  state: { cluster, datacenters },
}: {
  readonly state: ClusterState;
}): JSX.Element {
  const { replicas } = cluster;
  const votes = ({ status }: Member) => status === "active";
  const isCrowded = hasManyLearners(replicas.map((member) => ({ votes: votes(member) })));
  const columns = isCrowded ? replicas.filter(votes) : replicas;
  const cell = (from: Member, to: Member) => {
    const peer = datacenters
      .find(({ id }) => id === from.id)
      ?.own?.peers.find(({ id }) => id === to.id);
    if (peer === undefined)
      return <span class="muted">{votes(from) || votes(to) ? "not known" : "–"}</span>;
    if (!peer.reachable) return <Badge tone={votes(to) ? "bad" : "neutral"}>no reply</Badge>;
    return peer.roundTripMs === null ? "…" : formatDuration(peer.roundTripMs);
  };
  if (replicas.length < 2) return <Empty>There is no other datacenter.</Empty>;
  return (
    <Card title="Round trips">
      <p class="muted">Each row is what one datacenter measures with its heartbeats.</p>
      <table class="stacked matrix">
        <thead>
          <tr>
            <th scope="col">From</th>
            {columns.map(({ id, name }) => (
              <th key={id} scope="col" class="number">
                To {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {replicas.map((from) => (
            <tr key={from.id}>
              <th scope="row">{from.name}</th>
              {columns.map((to) => (
                <td
                  key={to.id}
                  class={to === from ? "number muted self" : "number"}
                  data-label={`To ${to.name}`}
                >
                  {to === from ? "–" : cell(from, to)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
