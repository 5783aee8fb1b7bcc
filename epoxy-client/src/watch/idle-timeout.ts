/** Distinguishes an idle stream from a dead connection, and from a datacenter that is cut off. */
import { socketsRead } from "../core/read-timeout.ts";
import type { Runtime } from "../core/runtime.ts";

/**
 * After this long without data, the stream has no backlog. This is longer than the interval of
 * progress events, and shorter than that of heartbeats.
 */
export const drainedAfterMs = 1_500;
/** After this long without data, the connection is dead: a server sends a heartbeat every 3 s. */
const idleTimeoutMs = 5_000;

export class IdleTimeout extends Error {
  override readonly name = "IdleTimeout";
  /**
   * The last time at which the server may have been up. If it still is, only this connection is
   * dead.
   */
  readonly lastSeenMs: number;
  /** Whether the probe of the server failed too. */
  readonly isUnreachable: boolean;
  constructor(lastSeenMs: number, isUnreachable: boolean) {
    super("the event stream was idle for too long");
    this.lastSeenMs = lastSeenMs;
    this.isUnreachable = isUnreachable;
  }
}

export class CutOff extends Error {
  override readonly name = "CutOff";
}

type Server = {
  /** Probes the server on another connection. */
  readonly isThere: () => Promise<boolean>;
  readonly isCutOff: () => Promise<boolean>;
  /**
   * Whether the watch has had only heartbeats since it called `isCutOff`, which has not said no.
   */
  readonly isSuspected: () => boolean;
};

/** @throws IdleTimeout, CutOff */
export async function* withIdleTimeout(
  runtime: Runtime,
  stream: AsyncIterable<Uint8Array>,
  server: Server,
): AsyncGenerator<Uint8Array> {
  const pieces = stream[Symbol.asyncIterator]();
  for (;;) {
    const arrived = new AbortController();
    const piece = await new Promise<IteratorResult<Uint8Array>>((resolve, reject) => {
      pieces
        .next()
        .then(resolve, reject)
        .finally(() => arrived.abort());
      const failAfter = (wait: typeof waitForTimeout | typeof waitForCutOff) =>
        void wait(runtime, arrived.signal, server).then((error) => error !== null && reject(error));
      // Otherwise each heartbeat and each reconnection, as at the expiry of a JWT, delays the move.
      if (server.isSuspected()) failAfter(waitForCutOff);
      void runtime.sleep(drainedAfterMs, [arrived.signal]).then(() => {
        if (!arrived.signal.aborted) [waitForTimeout, waitForCutOff].forEach(failAfter);
      });
    });
    if (piece.done === true) return;
    yield piece.value;
  }
}

/** null: the server is not cut off, or data arrived first. */
async function waitForCutOff(
  runtime: Runtime,
  arrived: AbortSignal,
  { isCutOff }: Server,
): Promise<CutOff | null> {
  // After a pause of this process, timers fire before the waiting data is read.
  await socketsRead(runtime);
  if (arrived.aborted || !(await isCutOff())) return null;
  await socketsRead(runtime);
  return arrived.aborted ? null : new CutOff();
}

/** Waits for the rest of the idle timeout. null: data arrived first. */
async function waitForTimeout(
  runtime: Runtime,
  arrived: AbortSignal,
  { isThere }: Server,
): Promise<IdleTimeout | null> {
  await runtime.sleep(idleTimeoutMs - drainedAfterMs, [arrived]);
  if (!arrived.aborted) await socketsRead(runtime);
  if (arrived.aborted) return null;
  // Until now, the stream may merely have been idle.
  const probedMs = runtime.nowMs();
  const isUp = await isThere();
  // A pause of this process can also make the probe time out.
  await socketsRead(runtime);
  return arrived.aborted ? null : new IdleTimeout(isUp ? runtime.nowMs() : probedMs, !isUp);
}
