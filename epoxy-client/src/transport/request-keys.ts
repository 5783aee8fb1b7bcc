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

export function createRequestKeys(runtime: Runtime): RequestKeys {
  /** The offset of the servers' time from `runtime.nowMs()`. */
  let aheadMs: number | null = null;
  return {
    syncTime(headers) {
      const serverSeconds = Number(headers["epoxy-time"]);
      if (serverSeconds > 0) aheadMs = serverSeconds * 1_000 - runtime.nowMs();
    },
    make() {
      const id = runtime.randomId();
      if (aheadMs === null) return id;
      // Every datacenter stores the key, so it is short. It has to be new only within its hour: 80
      // random bits are enough.
      return `${Math.floor((aheadMs + runtime.nowMs()) / hourMs)}\t${id.slice(0, 8)}${id.slice(-12)}`;
    },
  };
}
