import type { JSX } from "preact";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import type { CopyAt, KeyCopy } from "../../../server/console/key-copies.ts";
import { formatBytes } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card, Empty } from "../../ui/layout.tsx";
import { Badge, ErrorNotice, sentenceOf } from "../../ui/notice.tsx";
import { Preview } from "./value-view.tsx";

const POLL_MS = 2_000;
const FAILURES = {
  unreachable: {
    tone: "bad",
    label: "Unreachable",
    advice: "It is stopped, or cannot be reached from here.",
  },
  refused: { tone: "warning", label: "Not serving", advice: null },
} as const;

export function DatacentersTab({ name }: { readonly name: WireBytes }): JSX.Element {
  const { get } = useSession();
  const load = (signal: AbortSignal) =>
    get<{ datacenters: readonly CopyAt[] }>("/console/key/datacenters", { key: name }, signal);
  const { data, error } = useLoad(load, [name], POLL_MS);
  const copies =
    data?.datacenters.flatMap((each) => (each.status === "read" ? [each.copy] : [])) ?? [];
  return (
    <Card title="The value in each datacenter">
      <p class="muted">
        These are local reads. A datacenter is behind until it has executed the newest write.
      </p>
      <ErrorNotice error={error} />
      {data === undefined && error === null && <Empty>Loading…</Empty>}
      {data !== undefined && (
        <table class="stacked key-versions">
          <thead>
            <tr>
              <th>Datacenter</th>
              <th>State</th>
              <th class="number">Version</th>
              <th class="number">Size</th>
              <th>Value</th>
            </tr>
          </thead>
          <tbody>
            {data.datacenters.map((each) => (
              <tr key={each.id}>
                <th scope="row">{each.name}</th>
                {each.status === "read" ? (
                  <CopyCells copy={each.copy} copies={copies} />
                ) : (
                  <FailureCells {...each} />
                )}
              </tr>
            ))}
          </tbody>
        </table>
      )}
    </Card>
  );
}

function CopyCells({
  copy,
  copies,
}: {
  readonly copy: KeyCopy;
  readonly copies: readonly KeyCopy[];
}): JSX.Element {
  const isBehind = copies.some(({ version }) => version > copy.version);
  // Adds commute, so datacenters can have different sums at the same version for a moment.
  const differs = copies.some(
    ({ version, sha256 }) => version === copy.version && sha256 !== copy.sha256,
  );
  return (
    <>
      <td>
        <Badge tone={isBehind || differs ? "warning" : "good"}>
          {isBehind ? "Behind" : differs ? "Differs" : "Up to date"}
        </Badge>
      </td>
      <td class="number" data-label="Version">
        {copy.version}
      </td>
      <td class="number" data-label="Size">
        {copy.valueBytes === null ? "–" : formatBytes(copy.valueBytes)}
      </td>
      <td class="wraps">
        <Preview {...copy} />
      </td>
    </>
  );
}

function FailureCells({
  status,
  message,
}: {
  readonly status: keyof typeof FAILURES;
  readonly message: string;
}): JSX.Element {
  const { tone, label, advice } = FAILURES[status];
  return (
    <>
      <td>
        <Badge tone={tone}>{label}</Badge>
      </td>
      <td class="wraps muted" colSpan={3} title={message}>
        {advice ?? sentenceOf(message)}
      </td>
    </>
  );
}
