/**
 * Generates idempotency keys for requests that have none. They name their hour, so no server keeps
 * them long: spec/KEYS.md rule 12.
 */

import type { Runtime } from "../core/runtime.ts";
import type { Received } from "./http.ts";

export type RequestKeys = {
  /** Takes the server's time from the response headers, if they have it. */
  syncTime(headers: Received["headers"]): void;
  /**
   * A new key. Until a server has reported its time, the key has no hour, a form that every server
   * accepts.
   */
  make(): string;
};

const hourMs = 3_600_000;

/** The time of a response in milliseconds, by the cluster's clocks. null: it has none. */
export function serverTimeOf(headers: Received["headers"]): number | null {
  const seconds = Number(headers["epoxy-time"]);
  return seconds > 0 ? seconds * 1_000 : null;
}

/**
 * A key that servers refuse once the hour of `timeMs` is closed. Every datacenter stores the key,
 * so it is short. It has to be new only within its hour: 80 random bits are enough.
 */
export function keyOfHour(timeMs: number, randomId: string): string {
  return `${Math.floor(timeMs / hourMs)}\t${randomId.slice(0, 8)}${randomId.slice(-12)}`;
}

export function createRequestKeys(runtime: Runtime): RequestKeys {
  /** The offset of the servers' time from `runtime.nowMs()`. */
  let aheadMs: number | null = null;
  return {
    syncTime(headers) {
      const serverMs = serverTimeOf(headers);
      if (serverMs !== null) aheadMs = serverMs - runtime.nowMs();
    },
    make() {
      const id = runtime.randomId();
      return aheadMs === null ? id : keyOfHour(aheadMs + runtime.nowMs(), id);
    },
  };
}
