/**
 * Posts bytes to another server with undici's `dispatch`. Its `request` is slower, since it wraps
 * every response in a stream.
 */
import type { IncomingHttpHeaders } from "node:http";
import type { Dispatcher, Pool } from "undici";
import type { Clock } from "../../proposals/ports.ts";

export type Post = {
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** The connection is closed if the response is not complete by then. */
  readonly deadlineMs: number;
  /** It is also closed if no part of the body arrives for this long. */
  readonly idleTimeoutMs?: number | null;
};
export type Posted = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
};

const TIMED_OUT = new Error("no response in time");

/** @throws undici's error when the connection fails */
export function post(
  clock: Clock,
  pool: Pool,
  { path, headers, body, deadlineMs, idleTimeoutMs = null }: Post,
): Promise<Posted> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let start: Omit<Posted, "body"> = { status: 0, headers: {} };
    let cancelTimer = () => {};
    const restartTimer = (controller: Dispatcher.DispatchController): void => {
      cancelTimer();
      const leftMs = deadlineMs - clock.monotonicMs();
      if (leftMs <= 0) controller.abort(TIMED_OUT);
      else
        cancelTimer = clock.after(Math.min(leftMs, idleTimeoutMs ?? leftMs), () =>
          controller.abort(TIMED_OUT),
        );
    };
    pool.dispatch(
      { method: "POST", path, headers, body },
      {
        onRequestStart: restartTimer,
        onResponseStart(_controller, status, headers) {
          start = { status, headers };
        },
        onResponseData(controller, chunk) {
          chunks.push(chunk);
          if (idleTimeoutMs !== null) restartTimer(controller);
        },
        onResponseEnd() {
          cancelTimer();
          const [first] = chunks;
          const whole = first !== undefined && chunks.length === 1 ? first : Buffer.concat(chunks);
          resolve({
            ...start,
            body: new Uint8Array(whole.buffer, whole.byteOffset, whole.byteLength),
          });
        },
        onResponseError(_controller, error) {
          cancelTimer();
          reject(error);
        },
      },
    );
  });
}
