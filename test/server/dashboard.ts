/** The queries of the Grafana dashboard in deploy/. */
import { readFileSync } from "node:fs";

type Panel = {
  readonly title: string;
  readonly targets?: readonly { readonly expr: string; readonly legendFormat: string }[];
};

const { panels } = JSON.parse(
  readFileSync(new URL("../../deploy/grafana/epoxy.json", import.meta.url), "utf8"),
) as { panels: Panel[] };

export const dashboardQueries = panels.flatMap(({ title, targets = [] }) =>
  targets.map((target) => ({ title, ...target })),
);

/** Replaces the variables, as Grafana does. `datacenter` is a regular expression. */
export function interpolate(expr: string, { cluster = "prod", datacenter = ".*" } = {}): string {
  return expr
    .replaceAll("$cluster", cluster)
    .replaceAll("$datacenter", datacenter)
    .replaceAll("$__rate_interval", "1m");
}
