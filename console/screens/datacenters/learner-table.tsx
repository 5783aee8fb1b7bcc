/** Learners as rows, where there are too many for a card each. */
import type { JSX } from "preact";
import { Card } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";
import { Actions, badgeOf } from "./datacenter-card.tsx";
import type { Datacenter } from "./datacenters.ts";

const COLUMNS = ["Name", "Id", "Health", "Addresses (API, peer)", "Build", "Actions"];

export function LearnerTable({
  learners,
}: {
  readonly learners: readonly Datacenter[];
}): JSX.Element {
  const ready = learners.filter(({ health }) => health.condition === "ready");
  return (
    <Card title="Learners" actions={`${ready.length} of ${learners.length} ready`}>
      <table class="stacked learners">
        <thead>
          <tr>
            {COLUMNS.map((column) => (
              <th key={column} scope="col">
                {column}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {learners.map((learner) => (
            <Row key={learner.id} learner={learner} />
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function Row({ learner }: { readonly learner: Datacenter }): JSX.Element {
  const [tone, label] = badgeOf(learner);
  return (
    <tr>
      <th scope="row">{learner.name}</th>
      <td data-label="Id">{learner.id}</td>
      <td>
        <Badge tone={tone}>{label}</Badge>
      </td>
      <td class="addresses">
        <p>{learner.apiUrl}</p>
        <p class="muted">{learner.peerUrl}</p>
      </td>
      <td data-label="Build">{learner.own?.build ?? "–"}</td>
      <td>
        <Actions datacenter={learner} />
      </td>
    </tr>
  );
}
