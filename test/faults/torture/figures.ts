/** Statistics of a run's history. */
import type { Operation } from "../../../sim/checker/history.ts";
import type { Span } from "./case.ts";

export type Moments = {
  readonly startedMs: number;
  readonly faultsFromMs: number;
  readonly healFromMs: number;
  readonly endMs: number;
};
export type PhaseFigures = {
  readonly seconds: number;
  readonly ok: number;
  readonly fail: number;
  readonly info: number;
  readonly okPerSecond: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
};
export type Figures = {
  readonly before: PhaseFigures;
  readonly during: PhaseFigures;
  readonly after: PhaseFigures;
  /** For each datacenter, the longest time without a successful response. */
  readonly longestGapMs: Readonly<Record<string, number>>;
  /**
   * The same, counting only times when it must be available: it had no fault, and at most a
   * minority did.
   */
  readonly longestOutageMs: Readonly<Record<string, number>>;
  /** The longest time from the end of a fault until it responded again. */
  readonly longestReturnMs: Readonly<Record<string, number>>;
  /**
   * For each datacenter, the time from the end of the faults to the first success of a request sent
   * since.
   */
  readonly firstOkMs: Readonly<Record<string, number | null>>;
  /**
   * For the timeline: the responses of each kind per second, and the highest latency of a
   * successful one.
   */
  readonly seconds: readonly {
    readonly ok: number;
    readonly fail: number;
    readonly info: number;
    readonly slowestMs: number;
  }[];
  readonly moments: {
    readonly faultsFromMs: number;
    readonly healFromMs: number;
    readonly endMs: number;
  };
};

/**
 * Operations are timed by `process.hrtime`, everything else by `performance.now`: two names for one
 * clock with two origins.
 */
const originMs = Number(process.hrtime.bigint()) / 1e6 - performance.now();
export const inMs = (ns: bigint | number): number => Number(ns) / 1e6 - originMs;

type Timed = {
  readonly at: string;
  readonly status: Operation["status"];
  readonly startMs: number;
  readonly endMs: number;
};

export function figuresOf(
  operations: readonly Operation[],
  moments: Moments,
  datacenters: readonly number[],
  spans: readonly Span[],
): Figures {
  const { startedMs, faultsFromMs, healFromMs, endMs } = moments;
  const all: Timed[] = operations
    .map(({ client, status, startNs, endNs }) => ({
      at: `${client}`.split(".")[0] ?? "",
      status,
      startMs: inMs(startNs),
      endMs: inMs(endNs ?? startNs),
    }))
    .filter(({ at }) => at !== "final");
  const within = (fromMs: number, toMs: number) => phaseOf(all, fromMs, toMs);
  const each = <T>(figure: (own: Timed[], datacenter: number) => T) =>
    Object.fromEntries(
      datacenters.map((datacenter) => [
        `dc-${datacenter}`,
        figure(
          all.filter(({ at }) => at === `dc-${datacenter}`),
          datacenter,
        ),
      ]),
    );
  const inOrder = [...spans].sort((a, b) => a.fromMs - b.fromMs);
  const splitGaps = (own: readonly Timed[], datacenter: number) => {
    const excuses = inOrder.filter(
      ({ at }) => at.length === 0 || at.includes(datacenter) || 2 * at.length >= datacenters.length,
    );
    return gapsOf(own, startedMs, endMs).map((gap) => subtract(gap, excuses));
  };
  return {
    before: within(startedMs, faultsFromMs),
    during: within(faultsFromMs, healFromMs),
    after: within(healFromMs, endMs),
    longestGapMs: each((own) => longest(gapsOf(own, startedMs, endMs))),
    longestOutageMs: each((own, datacenter) =>
      longest(splitGaps(own, datacenter).flatMap((pieces) => pieces.slice(0, 1))),
    ),
    longestReturnMs: each((own, datacenter) =>
      longest(splitGaps(own, datacenter).flatMap((pieces) => pieces.slice(1))),
    ),
    firstOkMs: each((own) => {
      const ends = own
        .filter(({ status, startMs }) => status === "ok" && startMs >= healFromMs)
        .map((one) => one.endMs);
      return ends.length === 0
        ? null
        : Math.round(ends.reduce((a, b) => Math.min(a, b)) - healFromMs);
    }),
    seconds: perSecond(all, startedMs, endMs),
    moments: {
      faultsFromMs: faultsFromMs - startedMs,
      healFromMs: healFromMs - startedMs,
      endMs: endMs - startedMs,
    },
  };
}

function phaseOf(all: readonly Timed[], fromMs: number, toMs: number): PhaseFigures {
  const own = all.filter(({ endMs }) => endMs >= fromMs && endMs < toMs);
  const count = (wanted: string) => own.filter(({ status }) => status === wanted).length;
  const times = own
    .filter(({ status }) => status === "ok")
    .map(({ startMs, endMs }) => endMs - startMs);
  times.sort((a, b) => a - b);
  const at = (share: number) =>
    times.length === 0 ? null : round(times[Math.floor(share * (times.length - 1))] ?? 0);
  const seconds = Math.max(0.001, (toMs - fromMs) / 1000);
  return {
    seconds: round(seconds),
    ok: count("ok"),
    fail: count("fail"),
    info: count("info"),
    okPerSecond: round(count("ok") / seconds),
    p50Ms: at(0.5),
    p99Ms: at(0.99),
  };
}

type Gap = { readonly startMs: number; readonly endMs: number };

/** The gaps between successful responses, and to both ends of the period. */
function gapsOf(own: readonly Timed[], fromMs: number, toMs: number): Gap[] {
  const ends = own.filter(({ status }) => status === "ok").map(({ endMs }) => endMs);
  const marks = [fromMs, ...ends.sort((a, b) => a - b), toMs];
  return marks.slice(1).map((endMs, i) => ({ startMs: marks[i] as number, endMs }));
}

function longest(gaps: readonly Gap[]): number {
  return gaps.reduce((most, { startMs, endMs }) => Math.max(most, Math.round(endMs - startMs)), 0);
}

/**
 * Subtracts the excused spans from a gap. The first result is the unexcused outage, and the others
 * are recoveries after each span.
 */
function subtract({ startMs, endMs }: Gap, excuses: readonly Span[]): Gap[] {
  const pieces: Gap[] = [];
  let from = startMs;
  for (const excuse of excuses.filter(({ fromMs, toMs }) => toMs > startMs && fromMs < endMs)) {
    pieces.push({ startMs: from, endMs: Math.max(from, excuse.fromMs) });
    from = Math.max(from, excuse.toMs);
  }
  return [...pieces, { startMs: from, endMs: Math.max(from, endMs) }];
}

function perSecond(all: readonly Timed[], fromMs: number, toMs: number): Figures["seconds"] {
  const seconds = Array.from({ length: Math.ceil((toMs - fromMs) / 1000) }, () => ({
    ok: 0,
    fail: 0,
    info: 0,
    slowestMs: 0,
  }));
  for (const { status, startMs, endMs } of all) {
    const second = seconds[Math.floor((endMs - fromMs) / 1000)];
    if (second === undefined || status === "happened") continue;
    second[status]++;
    if (status === "ok") second.slowestMs = Math.max(second.slowestMs, Math.round(endMs - startMs));
  }
  return seconds;
}

function round(value: number): number {
  return Math.round(value * 10) / 10;
}
