/**
 * Turns the cumulative counters of the servers into a series of rates. A history is plain JSON, so
 * that it can be stored.
 */
import type { OwnView } from "../../server/console/others.ts";

export const WINDOW_MS = 5 * 60_000;
/**
 * After a longer pause, such as that of a hidden tab, an average would be drawn as if it were
 * current.
 */
export const GAP_MS = 30_000;

/** Requests per second, and the latency of writes in milliseconds, which is null without any. */
export type Rates = {
  readonly writes: number;
  readonly reads: number;
  readonly p50: number | null;
  readonly p99: number | null;
};
/** The rates by datacenter id, for those that have some. */
export type Sample = { readonly wallMs: number; readonly rates: Readonly<Record<number, Rates>> };
export type History = {
  readonly clusterId: string | null;
  readonly samples: readonly Sample[];
  readonly servers: readonly Server[];
};

type Counts = { readonly reads: number; readonly buckets: readonly number[] };
/**
 * The last counters of one process, and by how much per second they had grown. Behind a load
 * balancer a datacenter has several.
 */
type Server = {
  readonly id: number;
  readonly process: string;
  readonly wallMs: number;
  readonly atMs: number;
  readonly totals: Counts;
  readonly perSecond: Counts | null;
};
type Report = {
  readonly id: number;
  readonly own: Pick<OwnView, "process" | "processes" | "atMs" | "figures"> | null;
};

export const NO_HISTORY: History = { clusterId: null, samples: [], servers: [] };

export function withSample(
  history: History,
  clusterId: string | null,
  reports: readonly Report[],
  wallMs: number,
): History {
  const before = history.clusterId === clusterId ? history : NO_HISTORY;
  const isWithin = (ms: number) => (each: { readonly wallMs: number }) =>
    each.wallMs < wallMs && each.wallMs >= wallMs - ms;
  const servers: Server[] = [];
  const rates: Record<number, Rates> = {};
  for (const { id, own } of reports) {
    if (own === null) continue;
    const known = before.servers.filter(isWithin(GAP_MS)).filter((server) => server.id === id);
    // The oldest builds send no `atMs`.
    const { process, processes = [], figures, atMs = wallMs } = own;
    const totals = { reads: figures.reads, buckets: figures.latency.counts };
    const perSecond = growthSince(
      known.find((server) => server.process === process),
      atMs,
      totals,
    );
    // Only as many as are running, so that a server that was restarted does not count twice.
    const running = Math.max(1, processes.filter(({ name }) => name.startsWith("server ")).length);
    const current = [
      { id, process, wallMs, atMs, totals, perSecond },
      ...known.filter((server) => server.process !== process),
    ];
    servers.push(...current);
    const measured = current.slice(0, running).flatMap((server) => server.perSecond ?? []);
    if (measured.length > 0) rates[id] = ratesOf(measured, figures.latency.upToSeconds);
  }
  return {
    clusterId,
    servers,
    samples: [...before.samples.filter(isWithin(WINDOW_MS)), { wallMs, rates }],
  };
}

function growthSince(last: Server | undefined, atMs: number, totals: Counts): Counts | null {
  if (last === undefined) return null;
  // Servers cache each other's reports, so the same one may arrive twice.
  if (atMs <= last.atMs) return last.perSecond;
  const rate = (now: number, then = 0) => (Math.max(0, now - then) * 1_000) / (atMs - last.atMs);
  return {
    reads: rate(totals.reads, last.totals.reads),
    buckets: totals.buckets.map((count, i) => rate(count, last.totals.buckets[i])),
  };
}

function ratesOf(servers: readonly Counts[], upToSeconds: readonly number[]): Rates {
  const buckets = [...upToSeconds, null].map((_, i) =>
    sum(servers.map((server) => server.buckets[i] ?? 0)),
  );
  const reads = sum(servers.map((server) => server.reads));
  return {
    writes: sum(buckets),
    reads,
    p50: quantileMs(buckets, upToSeconds, 0.5),
    p99: quantileMs(buckets, upToSeconds, 0.99),
  };
}

/** Interpolates within a bucket, as Prometheus does. */
function quantileMs(
  buckets: readonly number[],
  upToSeconds: readonly number[],
  share: number,
): number | null {
  const rank = share * sum(buckets);
  let below = 0;
  for (const [i, count] of buckets.entries()) {
    if (count > 0 && below + count >= rank) {
      const low = upToSeconds[i - 1] ?? 0;
      return 1_000 * (low + (((upToSeconds[i] ?? low) - low) * (rank - below)) / count);
    }
    below += count;
  }
  return null;
}

export function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}
