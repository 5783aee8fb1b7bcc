import type { JSX } from "preact";
import type { Assessment } from "../../../admin/health/assess.ts";
import { formatCount, formatDuration } from "../../core/format.ts";
import { hrefOf, type Route, textParameter } from "../../core/router.ts";
import { type Rates, type Sample, sum } from "../../core/traffic.ts";
import { Card, Tabs } from "../../ui/layout.tsx";
import { Chart } from "./chart.tsx";

type Sampled = { readonly samples: readonly Sample[] };

export function TrafficChart({ samples }: Sampled): JSX.Element {
  const total = (kind: "writes" | "reads") => (sample: Sample) => {
    const all: readonly Rates[] = Object.values(sample.rates);
    return all.length === 0 ? null : sum(all.map((rates) => rates[kind]));
  };
  const lines = [
    { label: "Writes", valueIn: total("writes") },
    { label: "Reads", valueIn: total("reads") },
  ];
  return (
    <Card title="Requests per second">
      <Chart samples={samples} lines={lines} format={formatCount} empty="Measuring…" isFilled />
    </Card>
  );
}

export function LatencyChart({
  samples,
  members,
  route,
}: Sampled & { readonly members: Assessment["members"]; readonly route: Route }): JSX.Element {
  const quantile = textParameter(route, "latency") === "p99" ? "p99" : "p50";
  const tabs = ["p50", "p99"].map((label) => ({
    label,
    href: hrefOf("overview", { latency: label }),
    isCurrent: label === quantile,
  }));
  const lines = members
    .filter(({ votes }) => votes)
    .map(({ id, name }) => ({
      label: name,
      valueIn: (sample: Sample) => sample.rates[id]?.[quantile] ?? null,
    }));
  return (
    <Card title="Write latency" actions={<Tabs label="Percentile" tabs={tabs} />}>
      <Chart
        samples={samples}
        lines={lines}
        format={formatDuration}
        empty="No writes were measured."
      />
    </Card>
  );
}
