/** Leases that renew themselves. What their holder may believe, and for how long: spec/LEASES.md step 7. */

import { percentEncode } from "./bytes.ts";
import { type Ask, type CallOptions, callNames, callOptionsOf, jsonBody, keyed } from "./commands.ts";
import { NothingHappened } from "./errors.ts";
import { checkOptions, type Names } from "./options.ts";
import { jsonWith } from "./outcome.ts";
import type { Runtime } from "./runtime.ts";
import { onAbort } from "./waiting.ts";

export type LeaseOptions = CallOptions & {
  /** How long the lease lasts without a renewal. Default: 15,000. */
  readonly ttlMs?: number | undefined;
};
export type Lease = {
  readonly id: string;
  readonly ttlMs: number;
  /** The fencing token of a key with this lease is this plus the version of the key. */
  readonly tokenBase: number;
  /** Whether the lease certainly lasts at this moment, by the clocks of this machine. */
  isSure(): boolean;
  /** Aborted a tenth of `ttlMs` before the lease is no longer sure, and when it has ended: stop what relies on it. */
  readonly signal: AbortSignal;
  /** Ends the lease. Its keys are gone when this resolves. If it fails, they go within `ttlMs` and some seconds. */
  end(options?: CallOptions): Promise<void>;
};
type Granted = Pick<Lease, "id" | "ttlMs" | "tokenBase">;

export const leaseNames: Names<LeaseOptions> = { ...callNames, ttlMs: true };
const ttlDefaultMs = 15_000;
/** Clocks may differ by 2 % in their rates. */
const sureShare = 0.98;
const signalShare = 0.88;

/** @param closed aborted when the client is closed */
export function createLeases(ask: Ask, closed: AbortSignal, timeoutDefaultMs: number, runtime: Runtime) {
  const grant = (ttlMs: number, options: CallOptions) =>
    ask<Granted>({
      ...keyed(options),
      ...jsonBody({ ttlMs }),
      ...{ method: "POST", path: "/v1/leases", isJoinable: false, take: jsonWith<Granted>("id") },
    });
  /** false: the lease has ended. A renewal that is sent twice does no harm, so it counts as a read. */
  const renew = async (id: string, options: CallOptions): Promise<boolean> => {
    const take = jsonWith<{ ttlMs: number }>("ttlMs");
    try {
      await ask({ ...callOptionsOf(options), method: "POST", path: `${pathOf(id)}/renew`, effect: "read", needs: "shared", take });
      return true;
    } catch (error) {
      if (error instanceof NothingHappened && error.code === "leaseNotFound") return false;
      throw error;
    }
  };
  // No lease ever gets the id of another one, so a late second try cannot end the lease of another holder.
  const end = async (id: string, options: CallOptions): Promise<boolean> => {
    const take = jsonWith<{ ended: boolean }>("ended");
    return (await ask({ ...callOptionsOf(options), method: "DELETE", path: pathOf(id), effect: "read", needs: "shared", take })).ended;
  };
  return {
    /** Renews a lease of which only the id is known, once. false: it has ended. */
    async renewLease(id: string, options: CallOptions = {}): Promise<boolean> {
      checkOptions("renewLease", options, callNames);
      return renew(id, options);
    },
    /** Ends a lease of which only the id is known. Its keys are gone when this resolves. false: it had ended before. */
    async endLease(id: string, options: CallOptions = {}): Promise<boolean> {
      checkOptions("endLease", options, callNames);
      return end(id, options);
    },
    /**
     * Grants a lease, and renews it until it is ended or the client is closed. One lease is enough for all keys of a process.
     * @throws NothingHappened, OutcomeUnknown. A lease of which the caller knows nothing ends by itself
     */
    async lease(options: LeaseOptions = {}): Promise<Lease> {
      checkOptions("lease", options, leaseNames, "lease({ ttlMs: 15000 })");
      const ttlMs = options.ttlMs ?? ttlDefaultMs;
      const { timeoutMs = timeoutDefaultMs, signal } = callOptionsOf(options);
      const passedMs = runtime.stopwatch();
      for (;;) {
        const sinceGrantMs = runtime.stopwatch();
        const granted = await grant(ttlMs, { timeoutMs: timeoutMs - passedMs(), signal });
        if (sinceGrantMs() < ttlMs / 3) return keep(granted, sinceGrantMs);
        // The answer came late: the lease may have ended meanwhile.
        const sinceRenewalMs = runtime.stopwatch();
        if (await renew(granted.id, { timeoutMs: timeoutMs - passedMs(), signal })) return keep(granted, sinceRenewalMs);
      }
    },
  };

  /** @param sinceSentMs the time since the last request that began the time of the lease was sent */
  function keep(granted: Granted, sinceSentMs: () => number): Lease {
    const { id, ttlMs } = granted;
    const over = new AbortController();
    const doubt = new AbortController();
    let passedMs = sinceSentMs;
    let isOver = false;
    const stop = () => {
      isOver = true;
      over.abort();
      doubt.abort();
    };
    const forgetClose = onAbort(closed, stop);
    over.signal.addEventListener("abort", forgetClose, { once: true });
    const look = () => {
      if (over.signal.aborted) return;
      if (passedMs() >= signalShare * ttlMs) doubt.abort();
      // Often, because a timer does not count the time in which the machine was suspended.
      else runtime.after(Math.min(ttlMs / 20, signalShare * ttlMs - passedMs()), look, "mayEnd");
    };
    const renewOften = async () => {
      while (!over.signal.aborted) {
        await runtime.sleep(ttlMs / 3 - passedMs(), [over.signal], "mayEnd");
        const sentMs = runtime.stopwatch();
        // A lease that is no longer sure never becomes sure again: its holder was told to stop.
        if (over.signal.aborted || doubt.signal.aborted) return;
        try {
          if (!(await renew(id, { timeoutMs: ttlMs / 4, signal: over.signal }))) return stop();
          passedMs = sentMs;
        } catch {
          await runtime.sleep(ttlMs / 50, [over.signal], "mayEnd");
        }
      }
    };
    look();
    void renewOften();
    return {
      ...granted,
      isSure: () => !isOver && passedMs() < sureShare * ttlMs,
      signal: doubt.signal,
      async end(options = {}) {
        checkOptions("end", options, callNames);
        stop();
        await end(id, options);
      },
    };
  }
}

function pathOf(id: string): string {
  return `/v1/leases/${percentEncode(id, "the id of a lease")}`;
}
