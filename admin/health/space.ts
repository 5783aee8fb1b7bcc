/** The space in a datacenter's store, and what fills it. */
import { formatBytes, formatEstimate } from "./format.ts";
import type { LagReport, RetainedLog } from "./lag.ts";

/** As in the alert EpoxyStoreFilling. */
const FILLING_SHARE = 0.8;

export const CONTENTS = [
  ["values", "values"],
  ["tombstones", "tombstones"],
  ["log", "log"],
  ["changeStream", "change stream"],
  ["idempotency", "idempotency records"],
  ["overhead", "overhead"],
] as const;
type Contents = Readonly<Partial<Record<(typeof CONTENTS)[number][0], number>>>;

/** What a datacenter reports. */
export type SpaceReport = Pick<LagReport, "replication"> & {
  readonly figures: {
    readonly usage: Readonly<Record<"usedBytes" | "capacityBytes", number | null>>;
  };
  readonly contents: Contents | null;
};

/** `status --json` prints these names. */
export type Space = {
  readonly usedBytes: number;
  readonly capacityBytes: number | null;
  /** Estimated bytes. */
  readonly contents: Contents | null;
  /** Set while the datacenter keeps log for a lagging member. */
  readonly retainedLog: RetainedLog | null;
  readonly logBoundBytes: number | null;
};

export function spaceOf({ figures, contents, replication }: SpaceReport): Space | null {
  const { usedBytes, capacityBytes } = figures.usage;
  const retainedLog =
    replication != null && replication.lagging.length > 0 ? replication.log : null;
  return usedBytes === null
    ? null
    : {
        usedBytes,
        capacityBytes,
        contents,
        retainedLog,
        logBoundBytes: replication?.log.boundBytes ?? null,
      };
}

export function isFilling({ usedBytes, capacityBytes }: Space): boolean {
  return capacityBytes !== null && usedBytes > FILLING_SHARE * capacityBytes;
}

/** "300 MiB of 1 GiB used (estimated: values 40 MiB, …)" */
export function describeSpace({ usedBytes, capacityBytes, contents }: Space): string {
  const parts = CONTENTS.flatMap(([name, label]) =>
    contents?.[name] === undefined ? [] : `${label} ${formatBytes(contents[name])}`,
  );
  const capacity = capacityBytes === null ? "" : ` of ${formatBytes(capacityBytes)}`;
  return `${formatBytes(usedBytes)}${capacity} used${parts.length === 0 ? "" : ` (estimated: ${parts.join(", ")})`}`;
}

/** Null if no member lags. */
export function describeRetainedLog({
  usedBytes,
  capacityBytes,
  retainedLog,
}: Space): string | null {
  if (retainedLog === null) return null;
  const { retainedBytes, boundBytes, bytesPerSecond } = retainedLog;
  const kept = `keeps about ${formatBytes(retainedBytes)} of log for lagging members`;
  if (boundBytes !== null) return `${kept}, with a bound of ${formatBytes(boundBytes)}`;
  if (capacityBytes === null || bytesPerSecond === null) return `${kept}, without a bound`;
  return `${kept}, without a bound; it fills the store in ${formatEstimate(Math.max(0, capacityBytes - usedBytes) / bytesPerSecond)}`;
}
