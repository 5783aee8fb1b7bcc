/** Which hours of idempotency keys are closed (spec/KEYS.md). */
import { BUCKET_MS, BUCKETS_PER_HOUR, bucketName, timestampHour } from "../../protocol/conflict.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Write } from "../../protocol/types.ts";
import type { Ports, Store } from "../ports.ts";

/** The newest hour that may be closed at this time. */
export function closableHour(wallMs: number, limits: Limits): number {
  return Math.max(0, timestampHour(wallMs - limits.hourRestMs) - 1);
}

/**
 * The earliest timestamp to assign. It skips the hour after the newest closed one, which may be
 * closed elsewhere by now.
 */
export function earliestTimestamp(closedHour: number): number {
  return (closedHour + 2) * BUCKET_MS;
}

/**
 * A new cluster starts with one closed hour. Later hours are closed without a gap, and every
 * timestamp is later than the newest closed hour. So no timestamp precedes the first closed hour,
 * however far behind its owner's clock is.
 */
export function firstClosedHour(wallMs: number, limits: Limits): Write[] {
  const hour = closableHour(wallMs, limits);
  return Array.from({ length: BUCKETS_PER_HOUR }, (_, bucket) => ({
    kind: "bucket",
    id: bucketName(hour, bucket),
    record: { closed: true },
  }));
}

/** The newest hour up to which all idempotency buckets are closed, as executed here. */
export type ClosedHours = {
  /** Null until `refresh` has found one. */
  newest(): number | null;
  /** When this process found that hour closed. */
  foundMs(): number;
  /** Scans on from the last known closed hour. Null during a snapshot transfer. */
  refresh(): Promise<number | null>;
};

export function createClosedHours({
  store,
  clock,
  limits,
}: Pick<Ports, "store" | "clock" | "limits">): ClosedHours {
  let newest: number | null = null;
  let foundMs = 0;
  return {
    newest: () => newest,
    foundMs: () => foundMs,
    async refresh() {
      const known = newest ?? (await firstHour(store));
      if (known === null) return null;
      for (let closed = known; ; ) {
        const next = closed + 1;
        const hours = Array.from({ length: limits.pageEntriesMax }, (_, i) => next + i);
        const states = await store.read(
          "bucket",
          hours.map((hour) => bucketName(hour, BUCKETS_PER_HOUR - 1)),
        );
        const open = states.indexOf(null);
        closed += open === -1 ? states.length : open;
        if (open === -1) continue;
        if (newest === null || closed > newest) {
          newest = closed;
          foundMs = clock.monotonicMs();
        }
        return newest;
      }
    },
  };
}

/**
 * The cluster's first closed hour, which is the oldest one with a record. Null during a snapshot
 * transfer.
 */
async function firstHour(store: Store): Promise<number | null> {
  const [name] = await store.recordIds("bucket", { after: null, limit: 1 });
  return name === undefined ? null : Number(name.split(".")[0]);
}
