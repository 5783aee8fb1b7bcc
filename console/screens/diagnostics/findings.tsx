/** The findings of `epoxy doctor`, problems first. */
import type { JSX } from "preact";
import type { Assessment } from "../../../health/assess.ts";
import { plural } from "../../core/format.ts";
import { Clause, Sentence } from "../../ui/health.tsx";
import { Card } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";

export function Findings({ health: { findings, problems } }: { readonly health: Assessment }): JSX.Element {
  return (
    <Card title={problems.length === 0 ? "No problems found" : `${plural(problems.length, "problem")} found`}>
      <p class="muted">
        These are the checks of <code>epoxy doctor</code>, as this server sees them. Run the command to also check the API addresses and
        certificates from your machine.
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
          {[...problems, ...findings.filter(({ ok }) => ok)].map(({ check, ok, found, fix }, i) => (
            <tr key={`${i} ${check}`}>
              <th scope="row">{check}</th>
              <td>
                <Badge tone={ok ? "good" : "bad"}>{ok ? "ok" : "problem"}</Badge>
              </td>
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
