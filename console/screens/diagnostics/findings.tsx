/** The findings of `epoxy doctor`, problems first. */
import type { JSX } from "preact";
import type { Assessment } from "../../../admin/health/assess.ts";
import { plural } from "../../core/format.ts";
import { Clause, Sentence } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";

export function Findings({
  health: { findings, problems, waiting },
}: {
  readonly health: Assessment;
}): JSX.Element {
  const rows = [
    ...problems.map((finding) => ({ ...finding, result: <Badge tone="bad">problem</Badge> })),
    ...waiting.map((finding) => ({ ...finding, result: <Badge tone="neutral">not ready</Badge> })),
    ...findings
      .filter((each) => each.ok && !waiting.includes(each))
      .map((finding) => ({ ...finding, result: <Badge tone="good">ok</Badge> })),
  ];
  return (
    <Card
      title={
        problems.length === 0 ? "No problems found" : `${plural(problems.length, "problem")} found`
      }
    >
      <p class="muted">
        These are the checks of <code>epoxy doctor</code>, as this server sees them. Run the command
        to also check the API addresses and certificates from your machine.
      </p>
      <table class="stacked findings">
        <thead>
          <tr>
            <th scope="col">Check</th>
            <th scope="col">Result</th>
            <th scope="col">Finding</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ check, result, found, fix }, i) => (
            <tr key={`${i} ${check}`}>
              <th scope="row">{check}</th>
              <td>{result}</td>
              <td>
                <Clause text={found} />
                {fix && (
                  <p class="muted">
                    <Sentence text={fix} />
                  </p>
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}
