/**
 * Compares the batches that Redis acknowledged to this process with those that it remembers. The
 * counter alone misses a small rollback, because the writes of other processes soon raise it again
 * (decision 19).
 */
import { BATCHES_REMEMBERED } from "../backend.ts";
import { type Call, unlessRefused } from "./durability.ts";

export type Comparison = {
  /** Redis lacks a batch that it has acknowledged. */
  readonly isRolledBack: boolean;
  /**
   * Whether a batch without a reply may be sent again. On a restarted Redis it may only if that is
   * a lookup of its outcome.
   */
  mayResend(number: number): boolean;
};

export type BatchHistory = {
  /** Records the reply to a batch that can write. */
  acknowledge(number: number): void;
  /** Called for each new connection. */
  compare(call: Call, readOutcome: (place: number) => Promise<unknown>): Promise<Comparison>;
  /** Called once a connection is in use. */
  accept(): void;
};

export function createBatchHistory(): BatchHistory {
  /** The last acknowledged batch at each place of the script's hash. */
  const acknowledged: number[] = Array.from({ length: BATCHES_REMEMBERED }, () => 0);
  let acceptedRun: string | null = null;
  let comparedRun: string | null = null;
  return {
    acknowledge(number) {
      acknowledged[number % BATCHES_REMEMBERED] = number;
    },
    async compare(call, readOutcome) {
      const isFirst = acceptedRun === null;
      comparedRun =
        /^run_id:(\w+)/m.exec(`${await unlessRefused(call("INFO", "server"))}`)?.[1] ?? "";
      const isSameRun = comparedRun !== "" && comparedRun === acceptedRun;
      const outcomes = isFirst
        ? []
        : await Promise.all(acknowledged.map((_, place) => unlessRefused(readOutcome(place))));
      const stored = outcomes.map((outcome) => Number.parseInt(`${outcome ?? 0}`, 10));
      // An empty hash proves nothing, since it expires when a process is idle for a day.
      const newest = Math.max(0, ...stored);
      return {
        isRolledBack: newest > 0 && newest < Math.max(...acknowledged),
        mayResend: (number) => isSameRun || (stored[number % BATCHES_REMEMBERED] ?? 0) >= number,
      };
    },
    accept() {
      acceptedRun = comparedRun;
    },
  };
}
