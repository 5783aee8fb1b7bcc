/**
 * A fault in one of three regions, which is called lost even if it still serves: its load, which
 * go/loss.go generates, and its figures.
 */
import { type Region, roundTripMs } from "../../cli/dev/wan.ts";
import type { Load } from "./load.ts";
import { regionsOf } from "./network.ts";

/** In the order of a turn. The kill is last, because a restarted member is cold. */
export const faults = ["cut link", "slow disk", "partition", "kill"] as const;
export type Fault = (typeof faults)[number];
export const keyClasses = ["fresh", "contended"] as const;
export type KeyClass = (typeof keyClasses)[number];
export const keyTitles: Record<KeyClass, string> = {
  fresh: "fresh keys",
  contended: "the shared key",
};
/**
 * `syncMs` is added to each sync. The usual timeout would cancel writes that are only slow, and so
 * turn the delay into an outage.
 */
export const slowDisk = { syncMs: 500, timeoutMs: 5_000 } as const;

/**
 * Each survivor writes fresh keys, and the one contended key that the lost region writes. These are
 * open loops, so that a request that waits for its timeout does not lengthen a pause.
 */
export type LossLoad = Pick<Load, "store" | "endpoints"> & { readonly lost: number } & LossTiming;
export type LossTiming = {
  /**
   * Of a survivor's fresh keys, and of the lost region. It is below any round trip, so that region
   * always has a write in flight.
   */
  readonly intervalMs: number;
  /**
   * Of a survivor's writes to the contended key. Their pause is long, so a lower rate resolves it
   * and saves CPU time.
   */
  readonly contendedIntervalMs: number;
  /** Of one attempt. A survivor's client then retries at the same member. */
  readonly timeoutMs: number;
  readonly bucketMs: number;
  /** The ramp is not measured. The timeline has the periods before and after the loss. */
  readonly rampMs: number;
  readonly beforeMs: number;
  readonly afterMs: number;
};

export type Outage = {
  /**
   * The longest time between two consecutive successful responses, the later of which came after
   * the loss.
   */
  readonly pauseMs: number;
  /**
   * The highest latency of a write that ended after the loss, with its retries. It shows a write
   * that waits while others succeed.
   */
  readonly slowestMs: number;
  /** Of the writes that began within `afterMs` of the loss. Absent in older files. */
  readonly medianMs?: number;
  readonly retries: number;
  /** The highest latency of the writes that began in each bucket. 0 if none began. */
  readonly timelineMs: readonly number[];
};
export type OutageFigure = "pauseMs" | "slowestMs" | "medianMs";
export type Survivor = { readonly member: number } & Readonly<Record<KeyClass, Outage>>;
export type Loss = {
  readonly survivors: readonly Survivor[];
  /** The CPU time of all members before the loss, in percent of a core. null if a process ended. */
  readonly cpuPercent: number | null;
};

/** @param seconds the value of `--seconds` */
export function lossTimingOf(seconds: number, fault: Fault): LossTiming {
  const bucketMs = 100;
  const inBuckets = (factor: number) => bucketMs * Math.ceil((1_000 * factor * seconds) / bucketMs);
  return {
    intervalMs: 50,
    contendedIntervalMs: 100,
    timeoutMs: fault === "slow disk" ? slowDisk.timeoutMs : 1_000,
    bucketMs,
    rampMs: inBuckets(0.1),
    beforeMs: inBuckets(0.1),
    afterMs: inBuckets(0.5),
  };
}

/** The higher figure of the two survivors. */
export function worstMs({ survivors }: Loss, keys: KeyClass, figure: OutageFigure): number {
  return Math.max(...survivors.map((survivor) => survivor[keys][figure] ?? Number.NaN));
}

/**
 * A cut link is that to `next`, so three rounds cut each link once. For a fault at a follower,
 * `third` is etcd's leader.
 */
export function peersOf(lost: number): { readonly next: number; readonly third: number } {
  return { next: (lost + 1) % 3, third: (lost + 2) % 3 };
}

/** The round trip to the new nearest quorum, which is the two survivors. */
export function quorumMs(lost: Region): number {
  const [one, other] = regionsOf.three.filter((region) => region !== lost);
  return roundTripMs(one as Region, other as Region);
}
