/** A pending response, with its timeout and abort signal. */
import type { Runtime } from "./runtime.ts";
import { onAbort } from "./waiting.ts";

/**
 * Why there is no response. `late`: timeout. `aborted`: by the signal. `closed`: the client was closed. `unusable`: the address or a header
 * is invalid, so no request was sent. `lost`: the connection failed.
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

export type Limits = {
  readonly timeoutMs: number;
  /** How much longer to wait for the response once the request was sent. */
  readonly graceMs: number;
  readonly signal?: AbortSignal | undefined;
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

/** @param abort called on timeout, or when the signal is aborted */
export function createPending<T>(runtime: Runtime, { timeoutMs, graceMs, signal }: Limits, abort: (cause: Error) => void): Pending<T> {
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
  const aborted = () => stop("aborted", new Error("the signal of this call was aborted", { cause: signal?.reason }));
  let cancelTimer = runtime.after(timeoutMs, () => {
    if (isSent && graceMs > 0) cancelTimer = runtime.after(graceMs, late);
    else late();
  });
  const offAbort = signal === undefined ? () => undefined : onAbort(signal, aborted);
  if (signal?.aborted === true) aborted();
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
