/** A pending response, with its timeout and abort signal. */
import type { Runtime } from "../core/runtime.ts";
import { onAbort } from "../core/waiting.ts";

/**
 * Why there is no response. `late`: timeout. `aborted`: by the signal. `closed`: the client was
 * closed. `unusable`: the address or a header is invalid, so no request was sent. `lost`: the
 * connection failed.
 */
export type NoResponseReason = "late" | "aborted" | "closed" | "unusable" | "lost";

export class NoResponse extends Error {
  override readonly name = "NoResponse";
  readonly why: NoResponseReason;
  /** Whether any part of the request may have been sent. */
  readonly isSent: boolean;
  constructor(why: NoResponseReason, isSent: boolean, cause: unknown) {
    const { code, message } = cause as { code?: string; message?: string };
    super((why === "unusable" ? message : code) || message || why, { cause });
    this.why = why;
    this.isSent = isSent;
  }
}

/**
 * Aborts one attempt. Every call that may be hedged needs one, and an AbortController with a
 * listener is slow to create.
 */
export type Cancellation = {
  isCancelled: boolean;
  onCancel: (() => void) | null;
  /** Whether the attempt's own response has begun, which shows that its connection works. */
  hasResponse: boolean;
};

export function createCancellation(): Cancellation {
  return { isCancelled: false, onCancel: null, hasResponse: false };
}

export function cancel(cancellation: Cancellation): void {
  cancellation.isCancelled = true;
  cancellation.onCancel?.();
}

export type Limits = {
  readonly timeoutMs: number;
  /** How much longer to wait for the response once the request was sent. */
  readonly graceMs: number;
  readonly signal?: AbortSignal | undefined;
  readonly cancellation?: Cancellation | undefined;
};
export type Pending<T> = {
  /** @throws NoResponse */
  readonly response: Promise<T>;
  isOver(): boolean;
  /** The request is being sent. From now on it may have been received. */
  begin(): void;
  resolve(response: T): void;
  fail(why: NoResponseReason, cause: Error): void;
};

/** @param abort called on timeout, on cancellation, or when the signal is aborted */
export function createPending<T>(
  runtime: Runtime,
  limits: Limits,
  abort: (cause: Error) => void,
): Pending<T> {
  const { timeoutMs, graceMs, signal, cancellation } = limits;
  let isSent = false;
  let isOver = false;
  let resolve: (response: T) => void = () => undefined;
  let reject: (error: NoResponse) => void = () => undefined;
  const response = new Promise<T>((onResponse, onError) => {
    resolve = onResponse;
    reject = onError;
  });
  const end = (): boolean => {
    if (isOver) return false;
    isOver = true;
    cancelTimer();
    offAbort();
    if (cancellation !== undefined) cancellation.onCancel = null;
    return true;
  };
  const fail = (why: NoResponseReason, cause: Error) => {
    if (end()) reject(new NoResponse(why, isSent, cause));
  };
  const stop = (why: NoResponseReason, cause: Error) => {
    fail(why, cause);
    abort(cause);
  };
  const late = () => stop("late", new Error(`no response in ${Math.round(timeoutMs)} ms`));
  const aborted = () =>
    stop("aborted", new Error("the signal of this call was aborted", { cause: signal?.reason }));
  let cancelTimer = runtime.after(timeoutMs, () => {
    if (isSent && graceMs > 0) cancelTimer = runtime.after(graceMs, late);
    else late();
  });
  const offAbort = signal === undefined ? () => undefined : onAbort(signal, aborted);
  if (cancellation !== undefined) cancellation.onCancel = aborted;
  if (signal?.aborted === true || cancellation?.isCancelled === true) aborted();
  return {
    response,
    isOver: () => isOver,
    begin() {
      isSent = true;
    },
    resolve: (given) => void (end() && resolve(given)),
    fail,
  };
}
