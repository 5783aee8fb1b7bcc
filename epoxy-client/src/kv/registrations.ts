/**
 * Keeps a key for as long as the process runs (spec/CLIENT-CONTRACT.md steps 17 to 19).
 *
 * A registration excludes nobody, so it does not give its lease up when renewals fail, as a lock
 * must. The cluster keeps a lease through an outage of its quorum, and so the key stays too.
 */

import { type Bytes, type WireBytes, wireOf } from "../core/bytes.ts";
import { NothingHappened, type RequestError } from "../core/errors.ts";
import { checkOptions } from "../core/options.ts";
import type { Runtime } from "../core/runtime.ts";
import { onAbort } from "../core/waiting.ts";
import { type CallOptions, callNames, callOptionsOf, type Invoke } from "./commands.ts";
import type { PutOptions } from "./keys.ts";
import { type Granted, grantCall, type LeaseOptions, leaseNames, leaseTtlOf } from "./leases.ts";

export type RegisterOptions = Omit<LeaseOptions, "keepProcessAlive"> & {
  /**
   * Keeps a Node process running until the registration is closed. Default: the process exits when
   * it has nothing else to do, and the key expires.
   */
  readonly keepProcessAlive?: boolean | undefined;
};
/** A key that the client keeps, as `client.register()` returns it. It gives no ownership. */
export type Registration = {
  /** Why the latest attempt to keep the key failed, or null if it succeeded. */
  readonly error: RequestError | null;
  /**
   * Stops keeping the key, and deletes it unless another write has replaced it. If this fails, the
   * key expires with its TTL.
   * @throws NothingHappened, OutcomeUnknown
   */
  close(options?: CallOptions): Promise<void>;
};

type Needs = {
  readonly invoke: Invoke;
  get(key: WireBytes, options: CallOptions): Promise<object | null>;
  put(key: WireBytes, value: WireBytes, options: PutOptions): Promise<unknown>;
  renewLease(id: string, options: CallOptions): Promise<boolean>;
  /** It still works while the client closes. */
  revoke(id: string, options: CallOptions): Promise<unknown>;
  /** Makes the client's `close` wait for this promise. */
  track<T>(promise: Promise<T>): Promise<T>;
  readonly closed: AbortSignal;
  readonly timeoutDefaultMs: number;
  readonly runtime: Runtime;
};
/**
 * `lease` is replaced only after it has ended, and no write is sent with a grant. So a late write
 * has the current lease, or changes nothing.
 */
type State = {
  readonly key: WireBytes;
  readonly value: WireBytes;
  readonly ttlMs: number;
  readonly stopped: AbortSignal;
  lease: string;
  error: RequestError | null;
};

/**
 * Intervals and timeouts are shares of the TTL, but of this at most. It is far below the limit for
 * a lease's renewals, because only the next round restores a deleted key (CLIENT-CONTRACT 18).
 */
const periodMsMax = 60_000;

export function createRegister(needs: Needs) {
  const { closed, runtime } = needs;
  /**
   * Writes a key, and keeps it until the registration or the client is closed, through any outage.
   * The key expires `ttlMs` after the process has died. `timeoutMs` and `signal` apply only to this
   * call.
   * @throws NothingHappened, OutcomeUnknown. The client then does not keep the key
   */
  async function register(
    key: Bytes | WireBytes,
    value: Bytes | WireBytes,
    options: RegisterOptions = {},
  ): Promise<Registration> {
    checkOptions("register", options, leaseNames, 'register("worker/7", "paris")');
    const ttlMs = leaseTtlOf(options);
    const entry = { key: wireOf(key, "a key"), value: wireOf(value, "a value"), ttlMs };
    const { timeoutMs = needs.timeoutDefaultMs, signal } = callOptionsOf(options);
    const passedMs = runtime.stopwatch();
    const lease = await grant(needs, ttlMs, { timeoutMs, signal });
    const stop = new AbortController();
    const state: State = { ...entry, stopped: stop.signal, lease, error: null };
    const close = async (given: CallOptions = {}) => {
      checkOptions("close", given, callNames);
      if (stop.signal.aborted) return;
      stop.abort();
      await needs.track(needs.revoke(state.lease, given));
    };
    const abandon = () => void close().catch(() => undefined);
    onAbort(stop.signal, onAbort(closed, abandon));
    try {
      await needs.put(state.key, state.value, { lease, timeoutMs: timeoutMs - passedMs(), signal });
    } catch (error) {
      abandon();
      throw error;
    }
    void keep(needs, state, passedMs, options.keepProcessAlive === true ? "lives" : "mayEnd");
    return {
      get error() {
        return state.error;
      },
      close,
    };
  }
  return { register };
}

async function grant({ invoke }: Needs, ttlMs: number, options: CallOptions): Promise<string> {
  return (await invoke(grantCall<Granted>({ ttlMs }, options))).id;
}

/** @param sinceGrantMs the time since the grant was sent */
async function keep(
  needs: Needs,
  state: State,
  sinceGrantMs: () => number,
  process: "lives" | "mayEnd",
): Promise<void> {
  const { runtime } = needs;
  const { stopped } = state;
  const paceMs = Math.min(state.ttlMs, periodMsMax);
  let sinceRoundMs = sinceGrantMs;
  for (;;) {
    const waitMs =
      state.error === null ? paceMs / 3 - sinceRoundMs() : (paceMs / 20) * (1 + runtime.random());
    await runtime.sleep(waitMs, [stopped], process);
    if (stopped.aborted) return;
    sinceRoundMs = runtime.stopwatch();
    try {
      await runRound(needs, state, { timeoutMs: paceMs / 4, signal: stopped });
      state.error = null;
    } catch (error) {
      if (!stopped.aborted) state.error = error as RequestError;
    }
  }
}

/** Only an absent key is written, so two registrations never take a key from each other. */
async function runRound(needs: Needs, state: State, options: CallOptions): Promise<void> {
  if (!(await needs.renewLease(state.lease, options)))
    state.lease = await grant(needs, state.ttlMs, options);
  if ((await needs.get(state.key, options)) !== null) return;
  try {
    await needs.put(state.key, state.value, { ...options, lease: state.lease, ifAbsent: true });
  } catch (error) {
    if (!(error instanceof NothingHappened && error.code === "preconditionFailed")) throw error;
  }
}
