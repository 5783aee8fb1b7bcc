/**
 * Contention backoff (LATENCY 77). Servers that share a replica can abort each other's
 * transactions faster than they commit them. They then leave the replica to the first of them for a
 * while, since one writer has no conflicts.
 */

import { frontierWithin } from "../../protocol/frontier.ts";
import type { PeerRequest } from "../../protocol/messages.ts";
import type { Frontier } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { stopOrLog } from "../core/failures.ts";
import { highestKnown } from "../core/lag.ts";
import type { ProcessHeartbeats } from "../core/processes.ts";
import { hasStatus, reportedStatus } from "../core/status.ts";
import { refreshProgress } from "../execution/progress.ts";
import { createStarvationCheck } from "./starvation.ts";

export type Backoff = {
  /** Starts a backoff if this server starves. Must be called several times a second. */
  tick(): void;
  /** Why it backs off. Null if it does not. */
  cause(): Cause | null;
  /** Resolves when the current backoff ends. Null if there is none. */
  current(): Promise<void> | null;
  /** Whether a peer must send this request to another server. */
  refuses(request: PeerRequest): boolean;
};

/**
 * The requests that write instances or the conflict index. Their sender retries a vote for as long
 * as it needs it.
 */
const VOTES: ReadonlySet<PeerRequest["kind"]> = new Set([
  "preAccept",
  "accept",
  "recover",
  "validate",
]);
export const CONTENDED: ReadonlySet<PeerRequest["kind"]> = new Set([
  ...VOTES,
  "commit",
  "shortCommit",
  "waiting",
]);

/** Enough for a transaction whose cache is only stale, such as the process heartbeat. */
const ATTEMPTS_DURING_BACKOFF = 2;

/** A catch-up advances in steps that can be many seconds apart. */
const BACKLOG_IDLE_FACTOR = 6;

/**
 * About how many round trips to the store a server with a stale cache needs to advance the stored
 * prefix.
 */
const ROUND_TRIPS_PER_ADVANCE = 10;

/** A standby has no work that could conflict, so only a slow store starves it. */
type Cause = "conflicts" | "slowStore" | "catchUp";

/** How often each recent vote was refused, by its kind and instance. */
type Refusals = Map<string, { count: number; readonly firstMs: number }>;

type Running = {
  readonly cause: Cause;
  readonly ended: Promise<void>;
  readonly refusals: Refusals;
};

type State =
  /**
   * Until `cooldownUntilMs`, neither a slow read without contention (LATENCY 77a) nor a single
   * conflict during a catch-up (LATENCY 77d) starts a backoff.
   */
  | { readonly kind: "serving"; readonly cooldownUntilMs: number; isStarving(): boolean }
  | ({ readonly kind: "backingOff" } & Running)
  /**
   * A peer keeps sending one vote here, so it reaches no other server. This server votes again at
   * once, and the backoff ends at its next check (LATENCY 77c).
   */
  | ({ readonly kind: "voteNeeded" } & Running);

/** The ways in which a backoff ends, with the reason that is logged. */
const ENDS = {
  recovered: "the store is fast, and the replica has no backlog",
  otherServerIdle: "no other server executes instances",
  voteNeeded: "a peer reaches no other server",
  firstServer: "it is the first server now, or the replica no longer votes",
  stopping: "it is stopping",
} as const;

export function createBackoff(
  ctx: Context,
  heartbeats: Pick<ProcessHeartbeats, "processes" | "isConfirmed" | "beat" | "refresh">,
  sharesWork: () => boolean,
): Backoff {
  const { store, limits } = ctx;
  let state = serving(ctx, -Infinity);
  // The first server by name never backs off, so that one remains.
  const mayBackOff = (aliveWithinMs?: number): boolean =>
    heartbeats
      .processes()
      .some(
        ({ name }) =>
          name.startsWith("server ") &&
          name < ctx.processName &&
          heartbeats.isConfirmed(name, aliveWithinMs),
      ) && reportedStatus(ctx) === "active";

  /**
   * The large transactions of a catch-up lose every race with another server's votes, so one
   * conflict is enough (LATENCY 77d).
   */
  const shouldYieldCatchUp = (cooldownUntilMs: number): boolean =>
    ctx.clock.monotonicMs() >= cooldownUntilMs &&
    mayBackOff(limits.backoffIdleMs) &&
    store.inProgress().retrying.length > 0;

  /** Servers that have restarted together must see that the other is alive before one can yield. */
  const hastenHeartbeat = (): Promise<void> =>
    heartbeats
      .beat(limits.syncEveryMs)
      .catch(stopOrLog(ctx, "the process heartbeat could not be written"));

  async function backOff(refusals: Refusals, cause: Cause): Promise<void> {
    ctx.meter.count("epoxy_contention_backoffs_total");
    if (cause === "catchUp")
      ctx.log.info({}, "this server backs off, because another server is catching up");
    else if (cause === "slowStore")
      ctx.log.warn({}, "this standby backs off, because the store is too slow: check the store");
    else
      ctx.log.warn(
        {},
        "this server backs off, because its transactions conflict with another server's: check the CPU and the store",
      );
    store.limitAttempts(ATTEMPTS_DURING_BACKOFF);
    const end = await awaitEnd(ctx, cause, refusals, () => state, mayBackOff, heartbeats.refresh);
    store.limitAttempts(null);
    store.dropCache();
    // A lost server is listed until its heartbeat has timed out, and one that is partitioned from
    // the peers keeps writing its heartbeat.
    const cooldownMs = end === "recovered" ? 0 : 2 * limits.processGoneMs;
    state = serving(ctx, ctx.clock.monotonicMs() + cooldownMs);
    ctx.log.info({ reason: ENDS[end] }, "this server has ended its backoff");
  }

  return {
    tick() {
      if (state.kind !== "serving") return;
      const isCatchingUp = ctx.readiness.knownBacklog() > 0;
      if (isCatchingUp) void hastenHeartbeat();
      const yields = isCatchingUp && shouldYieldCatchUp(state.cooldownUntilMs);
      if (!yields && !(mayBackOff() && state.isStarving())) return;
      const cause = yields ? "catchUp" : sharesWork() ? "conflicts" : "slowStore";
      const refusals: Refusals = new Map();
      state = { kind: "backingOff", cause, ended: backOff(refusals, cause), refusals };
    },
    cause: () => (state.kind === "serving" ? null : state.cause),
    current: () => (state.kind === "serving" ? null : state.ended),
    refuses(request) {
      if (state.kind !== "backingOff" || !CONTENDED.has(request.kind)) return false;
      if (!VOTES.has(request.kind) || !("id" in request)) return true;
      const count = countRefusal(ctx, state.refusals, `${request.kind} ${request.id}`);
      if (count > limits.backoffRefusalsMax) state = { ...state, kind: "voteNeeded" };
      return state.kind === "backingOff";
    },
  };
}

function serving(ctx: Context, cooldownUntilMs: number): State {
  const isStarving = createStarvationCheck(ctx, cooldownUntilMs);
  return { kind: "serving", cooldownUntilMs, isStarving };
}

function countRefusal({ clock }: Context, refusals: Refusals, vote: string): number {
  const refused = refusals.get(vote) ?? { count: 0, firstMs: clock.monotonicMs() };
  refusals.set(vote, refused);
  return ++refused.count;
}

/**
 * Waits for the end of a backoff. It ends early if execution stalls, since the other server may be
 * lost (LATENCY 77c). Never rejects.
 */
async function awaitEnd(
  ctx: Context,
  cause: Cause,
  refusals: Refusals,
  state: () => State,
  mayBackOff: (aliveWithinMs?: number) => boolean,
  refreshProcesses: () => Promise<void>,
): Promise<keyof typeof ENDS> {
  const { clock, limits, progress, stop } = ctx;
  const startMs = clock.monotonicMs();
  // What the peers executed during the catch-up. Two servers would thrash on that backlog too.
  let remainder: Frontier | null = null;
  let advanced = { executed: progress.executed, atMs: startMs };
  for (;;) {
    await clock.sleep(limits.syncEveryMs, stop.signal);
    if (stop.signal.aborted) return "stopping";
    const readMs = clock.monotonicMs();
    await Promise.all([refreshProgress(ctx), refreshProcesses()]).catch(
      stopOrLog(ctx, "the progress of the other servers could not be read"),
    );
    const nowMs = clock.monotonicMs();
    if (!frontierWithin(progress.executed, advanced.executed))
      advanced = { executed: progress.executed, atMs: nowMs };
    for (const [vote, { firstMs }] of refusals)
      if (nowMs - firstMs > limits.backoffIdleMs) refusals.delete(vote);

    if (state().kind === "voteNeeded") return "voteNeeded";
    if (!mayBackOff()) return "firstServer";
    const hasBacklog = hasStatus(ctx, "lagging");
    const isOtherSilent = cause === "catchUp" && !mayBackOff(limits.backoffIdleMs);
    const idleMsMax =
      limits.backoffIdleMs * (hasBacklog && !isOtherSilent ? BACKLOG_IDLE_FACTOR : 1) +
      ROUND_TRIPS_PER_ADVANCE * (nowMs - readMs);
    if (nowMs - advanced.atMs >= idleMsMax) return "otherServerIdle";
    if (cause === "catchUp" && ctx.readiness.knownBacklog() === 0) remainder ??= highestKnown(ctx);
    // The minimum duration and the lower threshold for a slow read keep a server from flapping
    // under a lasting load. A catch-up does not come back, so it needs neither (LATENCY 77d).
    const slowReadMs = cause === "catchUp" ? limits.starvedReadMs : limits.backoffSlowReadMs;
    const isCaughtUp = remainder !== null && frontierWithin(remainder, progress.executed);
    const isHealthy = nowMs - readMs < slowReadMs && !hasBacklog;
    if (isHealthy && (isCaughtUp || nowMs - startMs >= limits.backoffMsMin)) return "recovered";
  }
}
