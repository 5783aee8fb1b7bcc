/**
 * Whether this process has caught up since its start, its last loss of a quorum or its last pause
 * (PROPOSAL 71). Only its own absence makes it unready, never the return of a peer. Safety does not
 * depend on it.
 */

import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId } from "../../protocol/ids.ts";
import type { Frontier, ReplicaId, Slot } from "../../protocol/types.ts";
import { type Context, type Readiness, respondedSince } from "./context.ts";
import { quorumSeenMs } from "./reachable.ts";

type CatchUp = {
  /** Replies to earlier syncs are stale. After a pause they may still be in a socket's buffer. */
  readonly freshFromMs: number;
  /** What each peer had executed when it first reported in this round. */
  readonly targets: Map<ReplicaId, Frontier>;
  /** The largest backlog of this round. */
  size: number;
};

type State = {
  /** When a quorum was last known to respond. */
  contactMs: number;
  /** For each peer, when the last sync that it replied to was sent. */
  readonly syncSentMs: Map<ReplicaId, number>;
  catchUp: CatchUp | null;
  /** When the start of the catch-up was logged. */
  loggedMs: number | null;
  /** How many suspends of the machine have been handled. */
  suspends: number;
};

export function createReadiness(context: () => Context): Readiness {
  const state: State = {
    contactMs: -Infinity,
    syncSentMs: new Map(),
    catchUp: null,
    loggedMs: null,
    suspends: 0,
  };
  const backlog = (): number | null => {
    detectAbsence(context(), state);
    return advance(context(), state);
  };
  return {
    tick() {
      const { identity, clock } = context();
      // A datacenter that has not joined yet misses nothing.
      if (identity.replica === null) {
        state.contactMs = clock.monotonicMs();
        state.catchUp = null;
      } else backlog();
    },
    recordSync(peer, sentMs) {
      state.syncSentMs.set(peer, sentMs);
      backlog();
    },
    backlog,
    knownBacklog: () => (state.catchUp === null ? 0 : (backlog() ?? 0)),
  };
}

/**
 * Checks the previous contact before it takes the newest, since the first replies after an absence
 * would hide it.
 */
function detectAbsence(ctx: Context, state: State): void {
  const nowMs = ctx.pauses.tick();
  const isResumed = ctx.pauses.suspends > state.suspends;
  state.suspends = ctx.pauses.suspends;
  if (isResumed || nowMs - state.contactMs > ctx.limits.quorumLostMs)
    state.catchUp = {
      freshFromMs: isResumed ? nowMs : nowMs - ctx.limits.peerTimeoutMs,
      targets: new Map(),
      size: 0,
    };
  state.contactMs = Math.max(state.contactMs, quorumSeenMs(ctx));
}

/** Ends the catch-up once its backlog is executed. @returns the backlog */
function advance(ctx: Context, state: State): number | null {
  const { catchUp } = state;
  if (catchUp === null) return 0;
  if (quorumSeenMs(ctx, (_, id) => state.syncSentMs.get(id)) < catchUp.freshFromMs) return null;
  const backlog = backlogOf(ctx, state, catchUp) || nextRound(ctx, state, catchUp);
  catchUp.size = Math.max(catchUp.size, backlog);
  const nowMs = ctx.clock.monotonicMs();
  const { loggedMs } = state;
  // The state changes first, because the server's logger reads the replica's report, which calls
  // this again.
  if (backlog === 0) {
    state.catchUp = null;
    state.loggedMs = null;
    if (loggedMs !== null)
      ctx.log.info({ tookMs: Math.round(nowMs - loggedMs) }, "this datacenter has caught up");
  } else if (loggedMs === null) {
    state.loggedMs = nowMs;
    ctx.log.info(
      { instances: backlog },
      "this datacenter is catching up on the instances that it missed",
    );
  }
  return backlog;
}

/**
 * Begins another round if the peers are again more than a page ahead. Each round must halve the
 * backlog, so the rounds end under any load (PROPOSAL 71b).
 */
function nextRound(ctx: Context, state: State, catchUp: CatchUp): number {
  const { size } = catchUp;
  catchUp.targets.clear();
  catchUp.size = backlogOf(ctx, state, catchUp);
  return catchUp.size > ctx.limits.backlogMax && 2 * catchUp.size <= size ? catchUp.size : 0;
}

/**
 * The backlog of this round. Only reachable peers count, so that a majority becomes ready even if
 * the member that had executed the most is lost (PROPOSAL 71a).
 */
function backlogOf(ctx: Context, { syncSentMs }: State, { freshFromMs, targets }: CatchUp): number {
  const sinceMs = ctx.clock.monotonicMs() - ctx.limits.quorumLostMs;
  let backlog = 0;
  for (const [peer, { sync }] of ctx.health.all) {
    if (
      sync === null ||
      (syncSentMs.get(peer) ?? -Infinity) < freshFromMs ||
      !respondedSince(ctx, peer, sinceMs)
    )
      continue;
    const target = targets.get(peer) ?? sync.executed;
    targets.set(peer, target);
    backlog = Math.max(backlog, missedAt(ctx, peer, target));
  }
  return backlog;
}

/**
 * Leaves out the columns that the peer cannot serve, unless this replica must drain its epoch or
 * resync anyway.
 */
function missedAt(ctx: Context, peer: ReplicaId, target: Frontier): number {
  const executed = ctx.executed.frontier();
  const isInLaterEpoch = (ctx.health.get(peer)?.epoch ?? 0) > (ctx.identity.replica?.epoch ?? 0);
  let missed = 0;
  for (const [column, top] of target) {
    const slot = frontierSlot(executed, column);
    if (
      slot < top &&
      (isInLaterEpoch || !ctx.peerLacks(peer, instanceId(column, (slot + 1) as Slot)))
    )
      missed += top - slot;
  }
  return missed;
}
