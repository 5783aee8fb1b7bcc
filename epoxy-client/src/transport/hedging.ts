/** Decides which requests are hedged, when, and where to (spec/CLIENT.md steps 1 to 4, 18). */
import { describeType } from "../core/bytes.ts";
import type { Runtime } from "../core/runtime.ts";
import type { OwnCluster } from "./cluster-id.ts";
import type { Endpoints } from "./endpoints.ts";
import type { Call, HedgeKind } from "./outcome.ts";

export type HedgeMode = "reads" | "all" | "off";
/** What hedging needs of a transport. */
export type HedgeContext = {
  readonly hedging: Hedging;
  /** Whether the client has only one endpoint, and may hedge on a new connection to it. */
  readonly mayReconnect: boolean;
  readonly endpoints: Endpoints;
  readonly cluster: OwnCluster;
  readonly runtime: Runtime;
  readonly closed: AbortSignal;
};

export type Hedging = {
  readonly mode: HedgeMode;
  /** How long an attempt at this endpoint runs alone. */
  delayMs(url: string, kind: HedgeKind): number;
  /**
   * Takes one hedge from the budget. Without one, `retry` is called if the endpoint is found silent
   * before `cancelRetry`.
   */
  admit(url: string, retry: () => void): boolean;
  cancelRetry(url: string, retry: () => void): void;
  /** These three take the endpoint and the start of the first attempt. */
  onFirstWon(url: string, startMs: number, kind: HedgeKind): void;
  onHedgeWon(url: string, startMs: number, kind: HedgeKind): void;
  onHedgeFailed(url: string): void;
  onShed(url: string): void;
  isShedding(url: string): boolean;
  /** The open standby watches of `leader` calls. */
  readonly standbys: Set<AbortSignal>;
};

type Latency = { meanMs: number; deviationMs: number };
type EndpointState = {
  readonly latencies: Map<HedgeKind, Latency>;
  readonly overBudget: Set<() => void>;
  wonAtMs: number;
  shedAtMs: number;
  isSilent: boolean;
};

/**
 * A private option, with which a client hedges although it has `maxAttempts`. A request and its
 * hedge then count as one attempt.
 */
export const hedgesAnyway = Symbol("hedgesAnyway");
export const hedgeDelayMs = { least: 300, unmeasured: 500 };
const gain = 1 / 16;
const budget = { burst: 10, perCall: 0.05, perMs: 1 / 10_000 };
const sheddingMs = 5_000;
/**
 * A larger request may be late only because of its transfer, which a copy would slow down further.
 */
const bodyBytesMax = 16 * 1024;

/** @throws TypeError */
export function hedgeModeOf(given: unknown): HedgeMode {
  const mode = given ?? "reads";
  if (mode === "reads" || mode === "all" || mode === "off") return mode;
  throw new TypeError(
    `hedge must be "reads", "all" or "off", not ${typeof mode === "string" ? JSON.stringify(mode) : describeType(mode)}`,
  );
}

/** null: the call is not hedged. */
export function hedgeKindOf<T>(
  { hedging: { mode }, mayReconnect, cluster }: HedgeContext,
  what: Call<T>,
  maxAttempts: number,
): HedgeKind | null {
  const { hedge, effect } = what;
  // An endpoint of another cluster could win, and pin the client to that cluster.
  if (!cluster.isKnown() || (what.body?.length ?? 0) > bodyBytesMax) return null;
  if (mayReconnect) {
    // The copy of a slow revocation could win, and report that the lease had already ended.
    const isRepeatable = effect === "read" || effect === "keyed" || hedge === "renewal";
    return isRepeatable && maxAttempts > 1 ? "reconnect" : null;
  }
  if (mode === "off" || hedge === undefined || what.maxAttempts !== undefined) return null;
  return mode !== "all" && (hedge === "write" || hedge === "bounded") ? null : hedge;
}

/** The endpoints that may get the hedge of a request to `url`, the best one first. */
export function hedgeTargets(
  { endpoints, hedging }: HedgeContext,
  url: string,
  forVoter = false,
): string[] {
  return endpoints
    .order()
    .filter((other) => !(forVoter && endpoints.isLearner(other)))
    .filter((other) => other !== url && endpoints.isReady(other) && !hedging.isShedding(other));
}

export function createHedging(
  mode: HedgeMode,
  urls: readonly string[],
  nowMs: () => number,
): Hedging {
  const never = Number.NEGATIVE_INFINITY;
  const states = new Map<string, EndpointState>(
    urls.map((url) => [
      url,
      {
        latencies: new Map(),
        overBudget: new Set(),
        wonAtMs: never,
        shedAtMs: never,
        isSilent: false,
      },
    ]),
  );
  const stateOf = (url: string) => states.get(url) as EndpointState;
  let tokens = budget.burst;
  let refilledAtMs = nowMs();
  const refill = (count: number): void => {
    tokens = Math.min(budget.burst, tokens + count);
  };
  return {
    mode,
    standbys: new Set(),
    delayMs: (url, kind) => delayOf(stateOf(url).latencies.get(kind)),
    admit(url, retry) {
      if (stateOf(url).isSilent) return true;
      refill((nowMs() - refilledAtMs) * budget.perMs);
      refilledAtMs = nowMs();
      const hasToken = tokens >= 1;
      if (hasToken) tokens--;
      else stateOf(url).overBudget.add(retry);
      return hasToken;
    },
    cancelRetry: (url, retry) => void stateOf(url).overBudget.delete(retry),
    onFirstWon(url, startMs, kind) {
      const state = stateOf(url);
      state.wonAtMs = nowMs();
      state.isSilent = false;
      addSample(state.latencies, kind, state.wonAtMs - startMs);
      refill(budget.perCall);
    },
    onHedgeWon(url, startMs, kind) {
      const state = stateOf(url);
      refill(1);
      // A dead connection may carry hundreds of calls, while others to that endpoint work.
      if (kind !== "reconnect" && state.wonAtMs > startMs + hedgeDelayMs.least) return;
      state.isSilent = true;
      for (const retry of state.overBudget) retry();
      state.overBudget.clear();
    },
    onHedgeFailed(url) {
      stateOf(url).isSilent = false;
    },
    onShed(url) {
      stateOf(url).shedAtMs = nowMs();
    },
    isShedding: (url) => nowMs() - stateOf(url).shedAtMs < sheddingMs,
  };
}

/**
 * Like TCP's retransmission timeout (RFC 6298), with twice the mean, because a conflict doubles the
 * latency.
 */
function delayOf(latency: Latency | undefined): number {
  if (latency === undefined) return hedgeDelayMs.unmeasured;
  return Math.max(hedgeDelayMs.least, Math.round(2 * latency.meanMs + 4 * latency.deviationMs));
}

/** Samples are capped, so that one stall does not delay the hedges of the next one. */
function addSample(
  latencies: EndpointState["latencies"],
  kind: HedgeKind,
  elapsedMs: number,
): void {
  const latency = latencies.get(kind);
  if (latency === undefined)
    return void latencies.set(kind, {
      meanMs: Math.min(elapsedMs, hedgeDelayMs.unmeasured / 2),
      deviationMs: 0,
    });
  const errorMs = Math.min(elapsedMs, delayOf(latency)) - latency.meanMs;
  latency.deviationMs += gain * (Math.abs(errorMs) - latency.deviationMs);
  latency.meanMs += gain * errorMs;
}
