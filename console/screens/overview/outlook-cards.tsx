/** The members that lag, and what fills each store. */
import type { JSX } from "preact";
import type { Assessment } from "../../../admin/health/assess.ts";
import { describeLag } from "../../../admin/health/lag.ts";
import { withNotableSpace } from "../../../admin/health/learners.ts";
import { CONTENTS, describeRetainedLog } from "../../../admin/health/space.ts";
import { formatBytes } from "../../core/format.ts";
import { Sentence } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { MemberList } from "./member-list.tsx";

type Props = { readonly members: Assessment["members"] };

export function LagCard({ members }: Props): JSX.Element | null {
  const rows = [
    ...members.map(({ name, votes, lag }) => ({
      name,
      votes,
      text: lag && describeLag(lag),
      doneShare: lag?.doneShare,
    })),
    ...withNotableSpace(members).map(({ name, votes, space }) => ({
      name,
      votes,
      text: space && describeRetainedLog(space),
      doneShare: null,
    })),
  ];
  const items = rows.flatMap(({ name, votes, text, doneShare }, i) => {
    if (!text) return [];
    const element = (
      <li key={`${i} ${name}`}>
        <strong>{name}</strong>
        <div>
          <p>
            <Sentence text={text} />
          </p>
          {doneShare != null && <progress aria-label={`Progress of ${name}`} value={doneShare} />}
        </div>
      </li>
    );
    return [{ votes, element }];
  });
  if (items.length === 0) return null;
  return (
    <Card title="Replication lag">
      <MemberList kind="lagging" items={items} />
    </Card>
  );
}

export function ContentsCard({ members }: Props): JSX.Element | null {
  const stores = withNotableSpace(members).flatMap(({ id, name, space }) =>
    space?.contents == null ? [] : [{ id, name, contents: space.contents }],
  );
  if (stores.length === 0) return null;
  const columns = CONTENTS.map(([content, label]) => ({
    content,
    label: label.charAt(0).toUpperCase() + label.slice(1),
  }));
  return (
    <Card title="Store contents (estimated)">
      <table class="stacked contents">
        <thead>
          <tr>
            <th scope="col">Name</th>
            {columns.map(({ label }) => (
              <th key={label} scope="col" class="number">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {stores.map(({ id, name, contents }) => (
            <tr key={id}>
              <th scope="row">{name}</th>
              {columns.map(({ content, label }) => (
                <td key={label} class="number" data-label={label}>
                  {contents[content] === undefined ? "–" : formatBytes(contents[content])}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
