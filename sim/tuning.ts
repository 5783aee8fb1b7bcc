/**
 * Overrides the server's limits during a run, to skip slow, uninteresting work and to make small
 * amounts of data span several pages.
 */
import { backlogLimits } from "./limits.ts";
import type { Rng } from "./random.ts";
import type { World } from "./world.ts";

const LIMITS = {
  /**
   * Less frequent than in a server: no response waits for it, and it would be a third of all
   * events.
   */
  progressEveryMs: 200,
  /** A snapshot spans many pages, while its source keeps executing. */
  snapshotPageEntries: 4,
  snapshotChangesEntries: 8,
  /**
   * With the server's limit, hardly any footprint would have more open instances than fit on a
   * page.
   */
  indexEntriesMax: 6,
  indexLatest: 1,
  /** Backlogs are executed in several transactions. */
  transactionRecordsMax: 24,
  /** Short enough that pruning happens within a run. */
  keepDecidedMs: 3_000,
  /** Short enough to trigger: a simulated datacenter is unreachable for seconds, not hours. */
  leftBehindMs: 200,
  logLagMs: 1_000,
  logCheckMs: 500,
  resyncCheckMs: 500,
  logTurnMs: 1_000,
  /** A run has only a few hundred operations to lag behind. */
  lagMax: 30,
  /** With the server's limit, hardly any payload would be large enough for a short Commit. */
  shortCommitBytesMin: 0,
  /**
   * A run lasts seconds, so leases of 5 s stand for long ones, and their counts are stored many
   * times.
   */
  shortLeaseTtlMsMax: 4_000,
  leaseCheckpointMs: 1_000,
} as const;

/**
 * In runs with skipped hours, one hour of idempotency records is closed per second. Purge days need
 * the newest closed hour too.
 */
const HOURLY = { bucketsEveryMs: 1_000 } as const;
const DAILY = { ...HOURLY, purgeDayHours: 2, purgeEveryMs: 300, countCheckMs: 300 } as const;

/** An open-loop load has many more instances in flight, and its snapshots have more records. */
const UNDER_LOAD = { lagMax: 10_000, snapshotPageEntries: 32, snapshotChangesEntries: 64 } as const;

/** Page sizes. Some runs make them small, so that there are several pages. */
const PAGES = [
  "openScanMax",
  "pageEntriesMax",
  "catchUpBatch",
  "executeRootsMax",
  "executeBatchMax",
  "progressPageMax",
  "neverUsedMax",
  "planAheadMax",
  "batchEntriesMax",
] as const;
const PAGE_CHANCE = 0.1;

/** In some runs the smallest payloads keep the whole Commit, so that both forms occur together. */
const MIXED_COMMITS = { shortCommitBytesMin: 48 } as const;
const MIXED_COMMITS_CHANCE = 0.25;

/**
 * In some runs a server backs off after a single conflict, since few workloads starve it for
 * seconds.
 */
export const EAGER_BACKOFF = {
  processHeartbeatMs: 1_000,
  starvedMin: 1,
  starvedAfterMs: 0,
  backoffMsMin: 1_000,
  backoffIdleMs: 1_000,
  backoffRefusalsMax: 3,
} as const;
export const EAGER_BACKOFF_CHANCE = 0.3;

/**
 * In low-bandwidth runs, values have kilobytes instead of a megabyte, so the size limits are
 * divided by this factor.
 */
const SMALL = 256;
const SIZES = [
  "requestBytesMax",
  "batchBytesMax",
  "pageBytesMax",
  "fetchBytesMax",
  "recoveriesBytesMax",
] as const;

type Tuning = {
  readonly rng: Rng | null;
  readonly keepsStacks: boolean;
  readonly isLowBandwidth?: boolean;
  readonly hoursPass?: boolean;
  readonly daysPass?: boolean;
  readonly hasLoad?: boolean;
  readonly servers?: number;
};

/**
 * Sets the limits of a world; without an rng every page is as in a server.
 * @returns a function that restores the stack trace limit
 */
export function tune(
  { limits }: World,
  {
    rng,
    keepsStacks,
    isLowBandwidth = false,
    hoursPass = false,
    daysPass = false,
    hasLoad = false,
    servers = 1,
  }: Tuning,
): () => void {
  const { stackTraceLimit } = Error;
  const pages =
    rng === null
      ? []
      : PAGES.filter(() => rng.chance(PAGE_CHANCE)).map((name) => [name, rng.between(3, 12)]);
  const sizes = isLowBandwidth ? SIZES.map((name) => [name, limits[name] / SMALL]) : [];
  Object.assign(
    limits,
    LIMITS,
    hoursPass ? HOURLY : {},
    daysPass ? DAILY : {},
    Object.fromEntries(pages),
    Object.fromEntries(sizes),
  );
  // Runs with small pages also reach the rules for a backlog, which few runs would otherwise.
  Object.assign(limits, backlogLimits(limits.pageEntriesMax));
  if (rng?.chance(MIXED_COMMITS_CHANCE)) Object.assign(limits, MIXED_COMMITS);
  if (hasLoad) Object.assign(limits, UNDER_LOAD);
  else if (servers > 1 && rng?.chance(EAGER_BACKOFF_CHANCE)) Object.assign(limits, EAGER_BACKOFF);
  // Stack traces of rejected requests are never read, and capturing them takes a tenth of the time.
  if (!keepsStacks) Error.stackTraceLimit = 0;
  return () => {
    Error.stackTraceLimit = stackTraceLimit;
  };
}
