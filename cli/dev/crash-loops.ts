/**
 * Detects processes that cannot start, so that a start fails at once with the cause instead of at
 * its timeout.
 */
import { CommandError } from "../exit.ts";
import { lastCause } from "./logs.ts";
import type { Died } from "./supervised.ts";

/** A process keeps exiting during a start. The message has the last error of its log. */
export class CrashLoop extends CommandError {}

export type CrashLoops = {
  /** Records an unexpected exit. Datacenter 0 is Temporal. */
  record(datacenter: number, died: Died): void;
  /**
   * Runs `start` with a signal that aborts with a CrashLoop.
   * @param datacenter whose processes count; null for all
   */
  during<T>(datacenter: number | null, start: (signal: AbortSignal) => Promise<T>): Promise<T>;
};

/** @param exitsMax a process that exits this often during one start counts as broken */
export function detectCrashLoops(exitsMax: number): CrashLoops {
  const starts = new Set<{
    datacenter: number | null;
    exits: Map<string, number>;
    failed: AbortController;
  }>();
  return {
    record(datacenter, died) {
      for (const start of starts) {
        if (start.datacenter !== null && start.datacenter !== datacenter) continue;
        const exits = (start.exits.get(died.name) ?? 0) + 1;
        start.exits.set(died.name, exits);
        if (exits >= exitsMax)
          start.failed.abort(
            new CrashLoop(`${died.name} does not start (${died.how})${lastCause(died.tail)}`),
          );
      }
    },
    async during(datacenter, run) {
      const start = { datacenter, exits: new Map<string, number>(), failed: new AbortController() };
      starts.add(start);
      try {
        return await run(start.failed.signal);
      } catch (error) {
        throw start.failed.signal.aborted ? start.failed.signal.reason : error;
      } finally {
        starts.delete(start);
      }
    },
  };
}
