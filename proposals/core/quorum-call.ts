import type { Limits } from "../../protocol/limits.ts";
import type { PeerReply, PeerRequest } from "../../protocol/messages.ts";
import type { ReplicaId, Value } from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { createStop, type StopSignal } from "../stop.ts";
import { takeLinks } from "./chain.ts";
import { type Context, respondedSince, suspected } from "./context.ts";
import { instanceOf } from "./log-subject.ts";

export type Replies = Map<ReplicaId, PeerReply>;

export type QuorumCall<T> = {
  /** The result of `conclude`, or null if the deadline passed first. */
  readonly result: Promise<T | null>;
  /**
   * Late replies are still added after the result, until `stop` is called or every replica has
   * replied.
   */
  readonly replies: Replies;
  stop(): void;
};

export type QuorumCallInput<T> = {
  readonly to: readonly ReplicaId[];
  readonly request: PeerRequest;
  readonly timeoutMs: number;
  /**
   * Computes the result from the replies so far, or null to wait for more. Called after each reply,
   * and at `softDeadlineMs` if there is one by then.
   */
  readonly conclude: (replies: Replies, isPastSoftDeadline: boolean) => T | null;
  /** The time from the start after which `isPastSoftDeadline` is true. Null for never. */
  readonly softDeadlineMs?: number | null;
  /** The value that the replies are expected to carry. Its size extends the timeout. */
  readonly awaits?: Value | null;
  /** Whether to resend the request to a replica after this reply. */
  readonly shouldRetry?: (reply: PeerReply) => boolean;
};

/**
 * These replies are transient, so the request is resent. A frozen voter accepts the value once it
 * knows that the closed epoch includes the instance (RECONFIGURE 4, 10).
 */
const isRetryable = (reply: PeerReply): boolean =>
  reply.kind === "notVoting" || reply.kind === "refused" || reply.kind === "frozen";

/**
 * Sends one request to many replicas, possibly including this one, and resolves as soon as
 * `conclude` returns a result. Each replica is retried with backoff until it replies or the
 * deadline passes.
 *
 * Most calls end with their first attempt, which therefore sets no timer. A request to a peer times
 * out by the deadline anyway, so the deadline needs a timer only while none is in flight. The soft
 * deadline needs one only after a reply that did not end the call.
 */
export function startQuorumCall<T>(ctx: Context, input: QuorumCallInput<T>): QuorumCall<T> {
  const replies: Replies = new Map();
  // The stop signal fires only once. A call that starts after it would keep retrying until its
  // deadline.
  if (ctx.stop.signal.aborted) return { result: Promise.resolve(null), replies, stop: () => {} };
  const sending = createStop();
  const self = ctx.identity.replica?.self;
  const beganMs = ctx.clock.monotonicMs();
  const deadlineMs = beganMs + input.timeoutMs;
  const timerAt = (dueMs: number, run: () => void) =>
    ctx.clock.after(Math.max(0, dueMs - ctx.clock.monotonicMs()), run);
  let cancelDeadline: (() => void) | null = null;
  let cancelSoftDeadline: (() => void) | null = null;
  let requestsInFlight = 0;
  const { shouldRetry = isRetryable, softDeadlineMs = null } = input;

  let isPastSoftDeadline = false;
  let finish: (value: T | null) => void = () => {};
  let fail: (error: unknown) => void = () => {};
  let isFinished = false;
  const result = new Promise<T | null>((resolve, reject) => {
    finish = (value) => {
      isFinished = true;
      resolve(value);
    };
    fail = (error) => {
      isFinished = true;
      reject(error);
    };
  });
  const evaluate = () => {
    if (isFinished) return;
    try {
      const concluded = input.conclude(replies, isPastSoftDeadline);
      if (concluded !== null) finish(concluded);
    } catch (error) {
      // `conclude` is our own code: the caller gets the error, and an InvariantViolation stops the
      // process.
      ctx.stopIfInvariantViolated(error);
      fail(error);
    }
  };

  const { request } = input;
  const payloadMs = timeFor(
    "payload" in request
      ? request.payload
      : "value" in request
        ? request.value
        : (input.awaits ?? "nop"),
    ctx.limits,
  );
  // The reply to a recovery may be large, and its size is unknown. A small message that is late can
  // be assumed lost.
  const isLarge = request.kind === "recover" || payloadMs >= 1.5 * ctx.limits.peerTimeoutMs;
  const sendWithRetries = async (to: ReplicaId) => {
    let replyTimeoutMs: number = ctx.limits.peerTimeoutMs;
    for (let attempt = 0; !sending.signal.aborted; attempt++) {
      const timeoutMs = suspected(ctx, to)
        ? ctx.limits.peerTimeoutMs
        : Math.max(replyTimeoutMs, payloadMs);
      const startMs = ctx.clock.monotonicMs();
      // After a process pause, the deadline may have passed before its timer fires.
      if (startMs >= deadlineMs) return stop();
      if (to !== self) requestsInFlight++;
      const reply = await sendOnce(ctx, to, to === self, request, {
        startMs,
        timeoutMs: Math.min(timeoutMs, deadlineMs - startMs),
        signal: sending.signal,
      });
      if (to !== self) requestsInFlight--;
      if (sending.signal.aborted) return;
      // Double the timeout for a peer that is reachable but slow. The 1 ms of slack allows for
      // timer rounding.
      const isLate =
        isLarge && reply === null && ctx.clock.monotonicMs() - startMs >= timeoutMs - 1;
      if (isLate && respondedSince(ctx, to, startMs))
        replyTimeoutMs = Math.min(2 * timeoutMs, ctx.limits.largePeerTimeoutMs);
      // A voter that is frozen or not voting yet will soon be ready, so the backoff is shorter.
      const backoffMsMax =
        reply?.kind === "notVoting" || reply?.kind === "frozen"
          ? ctx.limits.notYetMsMax
          : ctx.limits.retryBackoffMsMax;
      if (reply !== null) {
        replies.set(to, reply);
        // The first reply may be later than the soft deadline, which has no timer until then.
        if (replies.size === 1 && softDeadlineMs !== null)
          isPastSoftDeadline ||= ctx.clock.monotonicMs() >= beganMs + softDeadlineMs;
        evaluate();
      }
      const isRetried = reply === null || shouldRetry(reply);
      // After the result, only retries still have to end at the deadline.
      if (isRetried || !isFinished) setTimers();
      if (!isRetried) return;
      await ctx.clock.sleep(Math.min(50 * 2 ** attempt, backoffMsMax), sending.signal);
    }
  };

  const passSoftDeadline = () => {
    isPastSoftDeadline = true;
    evaluate();
  };
  const setTimers = () => {
    if (sending.signal.aborted) return;
    if (requestsInFlight === 0) cancelDeadline ??= timerAt(deadlineMs, stop);
    if (softDeadlineMs !== null && replies.size > 0)
      cancelSoftDeadline ??= timerAt(beganMs + softDeadlineMs, passSoftDeadline);
  };
  const stop = () => {
    cancelSoftDeadline?.();
    cancelDeadline?.();
    ctx.stop.signal.removeEventListener("abort", stop);
    if (!isFinished) finish(null);
    sending.abort();
  };
  ctx.stop.signal.addEventListener("abort", stop);
  for (const to of input.to) void sendWithRetries(to);
  setTimers();
  ctx.failpoint?.(`${request.kind} sent`);
  return { result, replies, stop };
}

/**
 * The timeout of one attempt. Each attempt resends the whole value, so it must be long enough for
 * the transfer.
 */
export function timeFor(value: Value, limits: Limits): number {
  return limits.peerTimeoutMs + beyondMs(valueWeight(value), limits);
}

/** The extra timeout that a message of this size gets. */
export function beyondMs(bytes: number, limits: Limits): number {
  return Math.floor((bytes / limits.requestBytesMax) * limits.largePeerTimeoutMs);
}

/** Like `startQuorumCall`, but stops retrying once there is a result. */
export async function quorumCall<T>(ctx: Context, input: QuorumCallInput<T>): Promise<T | null> {
  const call = startQuorumCall(ctx, input);
  try {
    return await call.result;
  } finally {
    call.stop();
  }
}

async function sendOnce(
  ctx: Context,
  to: ReplicaId,
  local: boolean,
  request: PeerRequest,
  {
    startMs,
    timeoutMs,
    signal,
  }: { readonly startMs: number; readonly timeoutMs: number; readonly signal: StopSignal },
): Promise<PeerReply | null> {
  try {
    if (local) return await ctx.handleLocally(request);
    const traces = "id" in request ? ctx.inFlight.proposals.get(request.id)?.traces : undefined;
    const response = await ctx.peers.request(to, request, {
      timeoutMs: Math.max(1, timeoutMs),
      signal,
      traces,
    });
    if (!ctx.health.recordReply(to, response, ctx.clock.monotonicMs() - startMs)) return null;
    // The reply carries the links that this replica lacks, so it need not wait for the next sync
    // (RECONFIGURE 14).
    if (response.reply.kind === "staleEpoch") takeLinks(ctx, response.reply.links);
    return response.reply;
  } catch (error) {
    ctx.stopIfInvariantViolated(error);
    if (!signal.aborted)
      ctx.logFailure(
        "no reply",
        error,
        { ...instanceOf(request), peer: to },
        { request: request.kind },
      );
    return null;
  }
}
