import { isLongTtl } from "../../protocol/leases.ts";
import type { LeaseId } from "../../protocol/types.ts";
import type { Role } from "../core/status.ts";
import type { Page, Ports } from "../ports.ts";
import type { ClusterStatus } from "./cluster-status.ts";
import type { KeyCounts } from "./key-counts.ts";
import type { LeaseWatch } from "./lease-watch.ts";
import { isForKey } from "./unused.ts";

/**
 * Reconciles the leases that this process knows with its store, which other processes also write
 * (LEASES 10).
 */
export type LeaseScan = {
  /**
   * Drops all timers when the role changes, because the data that they came from may be replaced or
   * unverified (LEASES 10a).
   */
  resetOnRoleChange(): void;
  /**
   * Scans all leases and then the leases of all attached keys, a page at a time. This finds leases
   * that another process granted or ended, and those that existed before this process started.
   */
  scanNext(): Promise<void>;
  /**
   * Some of the long or scarce leases for one key of which the last scan found no key. Each is
   * returned once for a scan (LEASES 30).
   */
  takeKeyless(count: number): LeaseId[];
  /** Reads the records of the leases that this process does not know yet. */
  loadUnknown(leases: ReadonlySet<LeaseId>): Promise<void>;
  /**
   * Whether the cluster has `max` long leases, or as many of the others. The count in memory
   * includes leases that another process has removed since the last scan, so at the limit one page
   * of them is checked against the store. Live leases move to the back, and the next call checks
   * the next page.
   */
  isAtLeaseLimit(isLong: boolean, max: number): Promise<boolean>;
};

type Dependencies = Pick<Ports, "store" | "clock" | "limits"> & {
  readonly cluster: Pick<ClusterStatus, "role">;
  readonly watch: LeaseWatch;
  readonly keyCounts: Pick<KeyCounts, "retain">;
};

type Cursor = { readonly phase: "leases" | "keys"; readonly after: LeaseId | null };

export function createLeaseScan(parts: Dependencies): LeaseScan {
  const { store, clock, limits, cluster, watch, keyCounts } = parts;
  /** Where the current scan continues. Null between two scans. */
  let cursor: Cursor | null = null;
  let isFirst = true;
  let nextScanMs = -Infinity;
  /** The leases that the current phase looks for, and has not found yet. */
  let unseen = new Set<LeaseId>();
  let keyless: LeaseId[] = [];
  let lastRole: Role | null = null;
  return {
    resetOnRoleChange() {
      const role = cluster.role();
      if (role === "joining") return;
      const previous = lastRole ?? role;
      lastRole = role;
      if (role === previous) return;
      watch.clear();
      cursor = null;
      isFirst = true;
      nextScanMs = -Infinity;
    },
    async scanNext() {
      const nowMs = clock.monotonicMs();
      if (cursor === null) {
        if (nowMs < nextScanMs) return;
        cursor = { phase: "leases", after: null };
        unseen = new Set(watch.live.keys());
      }
      for (let pages = 0; pages < (isFirst ? limits.leasePagesFirst : 1); pages++) {
        const phase: Cursor["phase"] = cursor.phase;
        const page: Page<LeaseId> = { after: cursor.after, limit: limits.pageEntriesMax };
        const ids = (await (phase === "leases"
          ? store.recordIds("lease", page)
          : store.leasesOfKeys(page))) as LeaseId[];
        const leases = new Set(ids);
        for (const id of leases) unseen.delete(id);
        await loadUnknown(parts, leases);
        const last = ids.at(-1);
        if (ids.length === page.limit && last !== undefined) cursor = { phase, after: last };
        else if (phase === "leases") {
          for (const id of unseen) if (watch.live.has(id)) watch.markMissing(id);
          const swept = watch.areShortScarce()
            ? [watch.live.keys()]
            : [...watch.longByShard.values()];
          unseen = new Set(swept.flatMap((some) => [...some].filter(isForKey)));
          keyCounts.retain(watch.live);
          cursor = { phase: "keys", after: null };
        } else {
          keyless = [...unseen];
          unseen.clear();
          cursor = null;
          isFirst = false;
          nextScanMs = nowMs + limits.leaseRescanMs;
          return;
        }
      }
    },
    takeKeyless: (count) => keyless.splice(-count),
    loadUnknown: (leases) => loadUnknown(parts, leases),
    isAtLeaseLimit: (isLong, max) => isAtLeaseLimit(parts, isLong, max),
  };
}

async function loadUnknown(
  { store, watch }: Dependencies,
  leases: ReadonlySet<LeaseId>,
): Promise<void> {
  const unknown = [...leases].filter((id) => !watch.live.has(id) && !watch.ended.has(id));
  if (unknown.length === 0) return;
  for (const [i, state] of (await store.read("lease", unknown)).entries()) {
    const id = unknown[i] as LeaseId;
    if (state === null) watch.markMissing(id);
    else if (!watch.live.has(id)) watch.startTimer(id, state);
  }
}

async function isAtLeaseLimit(
  { store, limits, watch }: Dependencies,
  isLong: boolean,
  max: number,
): Promise<boolean> {
  if (watch.count(isLong) < max) return false;
  const page: LeaseId[] = [];
  for (const [id, { ttlMs }] of watch.live)
    if (isLongTtl(ttlMs, limits) === isLong && page.push(id) === limits.pageEntriesMax) break;
  const states = await store.read("lease", page);
  for (const [i, id] of page.entries()) {
    if (!watch.live.has(id)) continue;
    if (states[i] === null) watch.markMissing(id);
    else watch.moveToBack(id);
  }
  return watch.count(isLong) >= max;
}
