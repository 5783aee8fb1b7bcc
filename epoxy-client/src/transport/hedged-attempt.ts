/**
 * Races a late attempt against a copy at another endpoint (spec/CLIENT.md steps 5 to 7), or on a
 * new connection to the only one (step 18).
 */
import type { RequestError } from "../core/errors.ts";
import { type HedgeContext, type Hedging, hedgeDelayMs, hedgeTargets } from "./hedging.ts";
import { type HedgeKind, isVerdict, type Outcome } from "./outcome.ts";
import { type Cancellation, cancel, createCancellation } from "./pending.ts";
import type { AttemptTarget } from "./retry-order.ts";

/** Resolves with null if the request was not sent. */
type Send<T> = (target: AttemptTarget, cancellation: Cancellation) => Promise<Outcome<T> | null>;
export type Raced<T> = {
  /** The decision of either attempt, or else the outcome of the first one. */
  readonly outcome: Outcome<T> | null;
  /** Only if neither attempt decided the call. */
  readonly hedgeError?: RequestError | undefined;
};

/** With less time left, a hedge would only time out. */
const leftMsMin = 100;

export function hedgedAttempt<T>(
  transport: HedgeContext,
  { kind, forVoter }: { readonly kind: HedgeKind; readonly forVoter: boolean },
  first: AttemptTarget,
  send: Send<T>,
): Promise<Raced<T>> {
  const { runtime, hedging, endpoints, closed } = transport;
  const startMs = runtime.nowMs();
  return new Promise((resolve, reject) => {
    const running: Cancellation[] = [];
    let firstOutcome: Outcome<T> | null = null;
    let hedgeError: RequestError | undefined;

    const end = (): void => {
      cancelTimer();
      hedging.cancelRetry(first.url, hedge);
      for (const loser of running.splice(0)) cancel(loser);
    };
    const onOutcome = (target: AttemptTarget, outcome: Outcome<T> | null): void => {
      if (outcome !== null && isDecision(outcome)) {
        end();
        if (target === first) hedging.onFirstWon(first.url, startMs, kind);
        else {
          if (kind === "write") endpoints.moveTo(target.url);
          if (kind === "read" || kind === "list") endpoints.reportLag(first.url);
          // The aborted attempt can no longer time out, which is how a dead endpoint is found
          // otherwise.
          if (target.url !== first.url) endpoints.check(first.url);
          hedging.onHedgeWon(first.url, startMs, kind);
        }
        return resolve({ outcome });
      }
      if (target === first) firstOutcome = outcome;
      else {
        hedgeError = (outcome as RequestError | null) ?? undefined;
        hedging.onHedgeFailed(first.url);
      }
      // The other attempt may still be applied.
      if (running.length > 0) return;
      end();
      resolve({ outcome: firstOutcome, hedgeError });
    };
    const start = (target: AttemptTarget): void => {
      const cancellation = createCancellation();
      running.push(cancellation);
      send(target, cancellation).then(
        (outcome) => {
          if (cancellation.isCancelled) return;
          running.splice(running.indexOf(cancellation), 1);
          onOutcome(target, outcome);
        },
        (error: unknown) => {
          end();
          reject(error);
        },
      );
    };
    const hedge = (): void => {
      const timeoutMs = Math.round(first.timeoutMs - (runtime.nowMs() - startMs));
      if (running.length === 0 || closed.aborted || timeoutMs < leftMsMin) return;
      const needsNewConnection = kind === "reconnect";
      // A response that has begun is late because of its transfer, which a copy would slow down.
      if (needsNewConnection && (running[0]?.hasResponse || hedging.isShedding(first.url))) return;
      const [url] = needsNewConnection ? [first.url] : hedgeTargets(transport, first.url, forVoter);
      if (url !== undefined && hedging.admit(first.url, hedge))
        start({ url, timeoutMs, needsNewConnection });
    };

    // If this process was busy, the response may have arrived already. Sockets are read before the
    // end of the turn.
    const cancelTimer = runtime.after(delayMsOf(hedging, kind, first), () =>
      runtime.atEndOfTurn(hedge),
    );
    start(first);
  });
}

/** How long the first attempt runs alone. */
function delayMsOf(hedging: Hedging, kind: HedgeKind, { url, timeoutMs }: AttemptTarget): number {
  const thirdMs = Math.max(hedgeDelayMs.least, timeoutMs / 3);
  // A copy at the same endpoint does not help a slow server, so it waits much longer.
  if (kind === "reconnect") return thirdMs;
  // The renewal of a short lease has a short timeout, most of which its hedge needs.
  return Math.min(kind === "renewal" ? thirdMs : timeoutMs, hedging.delayMs(url, kind));
}

/** Whether the other attempt can only get the same response. */
function isDecision<T>(outcome: Outcome<T>): boolean {
  return "result" in outcome || isVerdict(outcome) || outcome.code === "idempotencyKeyReused";
}
