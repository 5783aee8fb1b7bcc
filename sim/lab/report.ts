/** The results of a run: latency percentiles by region, and message costs. */
import { quantile } from "./quantile.ts";
import type { Operation, Setting } from "./setting.ts";

/** Milliseconds; null where nothing was measured. */
export type Percentiles = {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
};
export type RegionReport = {
  readonly region: string;
  readonly operations: number;
  /** Of commands that are ordered: writes, and reads where the protocol orders them. */
  readonly commit: Percentiles | null;
  readonly write: Percentiles | null;
  readonly read: Percentiles | null;
};
export type LabReport = {
  readonly protocol: string;
  readonly regions: readonly RegionReport[];
  readonly all: RegionReport;
  readonly fastShare: number | null;
  readonly chain: { readonly mean: number; readonly p99: number; readonly max: number };
  readonly messagesPerCommand: number;
  readonly bytesPerCommand: number;
  /** Operations that never got a response. */
  readonly unanswered: number;
};

type Traffic = { readonly messages: number; readonly bytes: number; readonly operations: number };

export function summarizeRun(
  setting: Setting,
  operations: readonly Operation[],
  traffic: Traffic,
): LabReport {
  const completed = operations.filter(({ endMs }) => endMs !== null);
  const ordered = completed.filter(({ path }) => path !== null);
  const chains = ordered.map(({ chain }) => chain).sort((a, b) => a - b);
  const fast = ordered.filter(({ path }) => path === "fast").length;
  return {
    protocol: setting.protocol,
    regions: setting.placement.flatMap((region, datacenter) =>
      datacenter === setting.down
        ? []
        : [
            regionReport(
              region,
              completed.filter((each) => each.datacenter === datacenter),
            ),
          ],
    ),
    all: regionReport("all", completed),
    fastShare: ordered.length === 0 ? null : fast / ordered.length,
    chain: {
      mean: chains.reduce((sum, each) => sum + each, 0) / Math.max(1, chains.length),
      p99: quantile(chains, 0.99),
      max: chains.at(-1) ?? 0,
    },
    messagesPerCommand: traffic.messages / Math.max(1, traffic.operations),
    bytesPerCommand: traffic.bytes / Math.max(1, traffic.operations),
    unanswered: operations.length - completed.length,
  };
}

function regionReport(region: string, completed: readonly Operation[]): RegionReport {
  const took = (some: readonly Operation[], end: "commitMs" | "endMs") =>
    percentiles(
      some.filter((each) => each[end] !== null).map((each) => (each[end] as number) - each.startMs),
    );
  return {
    region,
    operations: completed.length,
    commit: took(
      completed.filter(({ path }) => path !== null),
      "commitMs",
    ),
    write: took(
      completed.filter(({ isRead }) => !isRead),
      "endMs",
    ),
    read: took(
      completed.filter(({ isRead }) => isRead),
      "endMs",
    ),
  };
}

export function percentiles(values: readonly number[]): Percentiles | null {
  if (values.length === 0) return null;
  const sorted = [...values].sort((a, b) => a - b);
  const of = (share: number) => quantile(sorted, share);
  return { p50: of(0.5), p90: of(0.9), p99: of(0.99), p999: of(0.999) };
}
