/**
 * Client-side throttling. Holds back requests that an overloaded server would refuse, because every
 * refusal costs the server time. After a refusal, the requests in flight are limited to a share of
 * those that the server had accepted. The next request is then sent when a response arrives, at the
 * server's pace, as with TCP's congestion window (RFC 5681).
 */
export type Throttle = {
  /** null: do not send the next request now. Otherwise send it, and call `end` once. */
  begin(): Sent | null;
};
export type Sent = { end(isRefused: boolean): void };

/**
 * Multiplicative decrease: the share of the requests in flight that remains as the bound after a
 * refusal.
 */
const KEPT_SHARE = 0.7;
/** The bound doubles in this time, so that a server that has capacity again is soon used fully. */
const DOUBLES_MS = 7_000;
/** The bound is never lower, so that clients with few requests are never throttled. */
const IN_FLIGHT_MIN = 8;
/**
 * A refused request counts as in flight for this long, which is a server's shortest Retry-After.
 */
const REFUSED_KEEPS_MS = 1_000;

export function createThrottle(nowMs: () => number): Throttle {
  let inFlight = 0;
  let bound = Number.POSITIVE_INFINITY;
  let boundAtMs = 0;
  const placesFreeAtMs: number[] = [];
  return {
    begin() {
      const sentAtMs = nowMs();
      while ((placesFreeAtMs[0] ?? Number.POSITIVE_INFINITY) <= sentAtMs) placesFreeAtMs.shift();
      if (inFlight + placesFreeAtMs.length >= bound * 2 ** ((sentAtMs - boundAtMs) / DOUBLES_MS))
        return null;
      inFlight++;
      return {
        end(isRefused) {
          inFlight--;
          if (!isRefused) return;
          const ms = nowMs();
          placesFreeAtMs.push(ms + REFUSED_KEEPS_MS);
          // Requests that were sent before the bound was set say nothing about it.
          if (sentAtMs < boundAtMs) return;
          bound = Math.max(IN_FLIGHT_MIN, KEPT_SHARE * inFlight);
          boundAtMs = ms;
        },
      };
    },
  };
}
