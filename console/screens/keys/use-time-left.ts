/**
 * The time that the leases of a table have left. It counts down locally, so that a page of keys
 * with TTLs costs few requests.
 */
import { useRef } from "preact/hooks";
import { formatDuration } from "../../core/format.ts";
import { isTokenRefused, useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { readLease } from "../leases/read-lease.ts";

/** Both times are by `performance.now()`. `endMs` is null if the lease could not be read. */
type Reading = { readonly endMs: number | null; readonly refreshMs: number };

const TICK_MS = 1_000;
const READS_PER_TICK = 25;
const REFRESH_MS_MAX = 60_000;

/** @returns the text for each lease that has been read */
export function useTimeLeft(ids: readonly string[]): ReadonlyMap<string, string> | undefined {
  const session = useSession();
  const shown = useRef(new Set<string>());
  shown.current = new Set(ids);
  const readings = useRef(new Map<string, Reading>()).current;
  const tick = async (signal: AbortSignal): Promise<ReadonlyMap<string, string>> => {
    for (const id of readings.keys()) if (!shown.current.has(id)) readings.delete(id);
    const refreshMsOf = (id: string): number => readings.get(id)?.refreshMs ?? 0;
    const due = [...shown.current]
      .filter((id) => refreshMsOf(id) <= performance.now())
      .sort((a, b) => refreshMsOf(a) - refreshMsOf(b));
    for (const id of due.slice(0, READS_PER_TICK)) {
      // A token may read a lease only if it may read all of its keys.
      const leftMs = await readLease(session, id, { limit: 1 }, signal).then(
        (lease) => lease?.leftMs ?? 0,
        (error: unknown) => (isTokenRefused(error) ? Promise.reject(error) : null),
      );
      if (signal.aborted) break;
      const nowMs = performance.now();
      // A renewal changes no key, so the lease is read again before it would expire.
      const refreshMs = nowMs + Math.min(REFRESH_MS_MAX, (leftMs ?? REFRESH_MS_MAX) / 2);
      readings.set(id, { endMs: leftMs === null ? null : nowMs + leftMs, refreshMs });
    }
    return new Map(Array.from(readings, ([id, reading]) => [id, textOf(reading)]));
  };
  return useLoad(tick, [], ids.length === 0 ? undefined : TICK_MS).data;
}

function textOf({ endMs }: Reading): string {
  if (endMs === null) return "Unknown";
  const leftMs = endMs - performance.now();
  return leftMs < 1_000 ? "Expiring" : formatDuration(leftMs);
}
