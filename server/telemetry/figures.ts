/**
 * Metrics for the console. They are cumulative since the process started, and the page computes
 * rates from two samples.
 */
import type { Registry } from "prom-client";

export type Figures = {
  readonly commits: Readonly<Record<"fast" | "slow" | "recovered" | "nop", number>>;
  /**
   * A latency histogram of completed proposals: `upToSeconds[i]` is the upper bound of `counts[i]`.
   * The last bucket is unbounded.
   */
  readonly latency: { readonly upToSeconds: readonly number[]; readonly counts: readonly number[] };
  readonly recoveries: number;
  /** Requests that read or list keys. */
  readonly reads: number;
  /** The last measurements of the store, which are not cumulative. null: not known. */
  readonly usage: Readonly<Record<"usedBytes" | "capacityBytes" | "keys", number | null>>;
};

type Sample = { readonly value: number; readonly labels: object; readonly metricName?: string };

export async function readFigures(registry: Registry): Promise<Figures> {
  const samples = async (name: string) =>
    ((await registry.getSingleMetric(name)?.get())?.values ?? []) as readonly Sample[];
  const commits = { fast: 0, slow: 0, recovered: 0, nop: 0 };
  for (const { value, labels } of await samples("epoxy_commits_total")) {
    const { path } = labels as { path?: string };
    if (path !== undefined && path in commits) commits[path as keyof typeof commits] += value;
  }
  const upTo = new Map<number, number>();
  for (const { value, labels, metricName } of await samples("epoxy_proposal_seconds")) {
    const { le } = labels as { le?: number | string };
    if (metricName?.endsWith("_bucket") && le !== undefined)
      upTo.set(bound(le), (upTo.get(bound(le)) ?? 0) + value);
  }
  const bounds = [...upTo.keys()].sort((a, b) => a - b);
  const counts = bounds.map(
    (le, i) => (upTo.get(le) ?? 0) - (i === 0 ? 0 : (upTo.get(bounds[i - 1] as number) ?? 0)),
  );
  const recoveries = (await samples("epoxy_recoveries_total")).reduce(
    (sum, { value }) => sum + value,
    0,
  );
  const reads = (await samples("epoxy_http_requests_total"))
    .filter(isRead)
    .reduce((sum, { value }) => sum + value, 0);
  const gauge = async (name: string) => (await samples(name))[0]?.value ?? null;
  const usage = {
    usedBytes: await gauge("epoxy_store_used_bytes"),
    capacityBytes: await gauge("epoxy_store_capacity_bytes"),
    keys: await gauge("epoxy_keys"),
  };
  return {
    commits,
    latency: { upToSeconds: bounds.filter(Number.isFinite), counts },
    recoveries,
    reads,
    usage,
  };
}

function isRead({ labels }: Sample): boolean {
  const { method, route = "" } = labels as { method?: string; route?: string };
  return route === "/v1/reads" || (method === "GET" && route.startsWith("/v1/kv"));
}

function bound(le: number | string): number {
  return le === "+Inf" ? Number.POSITIVE_INFINITY : Number(le);
}
