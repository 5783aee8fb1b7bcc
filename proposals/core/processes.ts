import type { ProcessesRecord, ProcessHeartbeat } from "../../protocol/types.ts";
import type { Context } from "./context.ts";
import { permits } from "./status.ts";

/**
 * Process heartbeats: which processes use this replica's store, and which cluster formats they
 * support (RECONFIGURE 21).
 */
export type ProcessHeartbeats = {
  /** The live processes of this replica, this one included, as of the last heartbeat. */
  processes(): readonly ProcessHeartbeat[];
  /**
   * Whether this process has seen that one's heartbeat advance. After a crash, the list has the
   * previous processes for a while.
   */
  isConfirmed(name: string, withinMs?: number): boolean;
  /**
   * Writes this process's heartbeat if it is due, and removes processes whose heartbeats have
   * stopped.
   */
  beat(intervalMs?: number): Promise<void>;
  /** Reads the heartbeats, and drops the processes that have shut down. It writes nothing. */
  refresh(): Promise<void>;
  /**
   * Removes this process at shutdown, so that the others need not wait for its heartbeat to time
   * out.
   */
  deregister(): Promise<void>;
};

export function createProcessHeartbeats(ctx: Context): ProcessHeartbeats {
  const { store, clock, processName } = ctx;
  const heartbeat = (beat: number): ProcessHeartbeat => ({
    name: processName,
    build: ctx.build,
    format: ctx.formats.newest,
    beat,
  });
  let processes: readonly ProcessHeartbeat[] | null = null;
  /**
   * Each process's last heartbeat, and when this process first saw it. Clocks of different machines
   * are never compared.
   */
  let beats: Map<
    string,
    { readonly beat: number; readonly sinceMs: number; readonly isConfirmed: boolean }
  > | null = null;
  let writing: Promise<void> | null = null;
  let writtenMs: number | null = null;

  const write = (change: (stored: readonly ProcessHeartbeat[]) => ProcessesRecord["processes"]) =>
    store.transact((tx) => {
      const changed = change(tx.get("processes", "")?.processes ?? []);
      tx.put({ kind: "processes", id: "", record: { processes: changed } });
      return changed;
    });

  function observe(stored: readonly ProcessHeartbeat[], sinceMs = clock.monotonicMs()): void {
    const isConfirmed = beats !== null;
    beats = new Map(
      stored.map(({ name, beat }) => {
        const seen = beats?.get(name);
        return [name, seen?.beat === beat ? seen : { beat, sinceMs, isConfirmed }] as const;
      }),
    );
  }

  async function writeHeartbeat(): Promise<void> {
    const nowMs = clock.monotonicMs();
    const [record] = await store.read("processes", [""]);
    observe(record?.processes ?? [], nowMs);
    const isGone = ({ name, beat }: ProcessHeartbeat) => {
      const seen = beats?.get(name);
      return seen?.beat === beat && nowMs - seen.sinceMs >= ctx.limits.processGoneMs;
    };
    processes = await write((stored) => {
      const before = stored.find(({ name }) => name === processName)?.beat ?? 0;
      return [
        ...stored.filter((other) => other.name !== processName && !isGone(other)),
        heartbeat(before + 1),
      ];
    });
    observe(processes);
    writtenMs = nowMs;
  }

  return {
    processes: () => processes ?? [heartbeat(1)],
    isConfirmed(name, withinMs = Infinity) {
      const seen = beats?.get(name);
      return seen?.isConfirmed === true && clock.monotonicMs() - seen.sinceMs < withinMs;
    },
    async beat(intervalMs = ctx.limits.processHeartbeatMs) {
      if (!permits(ctx, "writeStore")) return;
      if (writtenMs !== null && clock.monotonicMs() - writtenMs < intervalMs) return;
      writing ??= writeHeartbeat().finally(() => {
        writing = null;
      });
      await writing;
    },
    async refresh() {
      const [record] = await store.read("processes", [""]);
      observe(record?.processes ?? []);
      const isListed = ({ name }: ProcessHeartbeat) =>
        name === processName || record?.processes.some((other) => other.name === name);
      if (processes?.every(isListed) === false) processes = processes.filter(isListed);
    },
    async deregister() {
      // A heartbeat in flight would add this process again.
      await Promise.allSettled([writing]);
      if (writtenMs !== null)
        await write((stored) => stored.filter(({ name }) => name !== processName));
    },
  };
}
