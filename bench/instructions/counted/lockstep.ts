/**
 * Makes the process deterministic. Its sockets all end in this thread or at the relay to Redis, so
 * the order of events depends on no speed. Virtual time passes when a request is complete, and
 * skips to the next timer when nothing else happens.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import type { Clock } from "../../../proposals/ports.ts";
import { sleepBy } from "../../../proposals/timers.ts";
import { systemClock, systemTimer } from "../../../server/clock.ts";
import { shareTimeouts } from "../../../server/timeouts.ts";
import { DATACENTERS, sendControl } from "./control.ts";

export type Lockstep = {
  readonly clock: Clock;
  /** Takes the next socket that `open` connects for a connection to the relay. */
  withStoreSocket<T>(open: () => Promise<T>): Promise<T>;
  /** Lets this much virtual time pass, at the end of this turn of the event loop. */
  spend(ms: number): void;
  setBusyShare(share: number): void;
  /**
   * The clock is paused until this is called, because the start of a server waits for real timers
   * and threads.
   */
  startClock(): void;
};

type Timer = { readonly atMs: number; readonly run: () => void };

/**
 * More turns of the event loop than lie between two commands to Redis while a request is in
 * progress.
 */
const IDLE_TURNS = 8;
const START_WALL_MS = Date.UTC(2027, 0, 1, 0, 10);
/** Added to the delay of Node's timers, so that none fires. */
const NEVER_MS = 1e9;

export function startLockstep(): Lockstep {
  const timers = new Set<Timer>();
  const sockets: Socket[] = [];
  const bytesWritten = new Array<number>(DATACENTERS).fill(0);
  let nowMs = 0;
  let untilMs = 0;
  let nextTimerMs = 0;
  let idleTurns = 0;
  let busyShare = 0;

  let isRunning = false;

  function after(ms: number, run: () => void): () => void {
    // A real timer is set and cancelled too, since that is a part of the cost.
    const cancelReal = systemTimer(NEVER_MS + ms, run);
    const cancel = (): void => {
      timers.delete(timer);
      cancelReal();
    };
    const timer: Timer = {
      // As in Node, a timer takes at least a millisecond.
      atMs: nowMs + Math.max(1, ms),
      run() {
        cancel();
        run();
      },
    };
    timers.add(timer);
    nextTimerMs = Math.min(nextTimerMs, timer.atMs);
    return cancel;
  }

  function runTimers(): void {
    nextTimerMs = Number.POSITIVE_INFINITY;
    for (const timer of timers) {
      if (timer.atMs <= nowMs) timer.run();
      else if (timer.atMs < nextTimerMs) nextTimerMs = timer.atMs;
    }
  }

  function flushStores(): boolean {
    let isNeeded = false;
    for (let index = 0; index < sockets.length; index++) {
      const socket = sockets[index] as Socket;
      // The rest of a large command is written in the next turns.
      if (socket.writableLength > 0) return true;
      const written = socket.bytesWritten;
      isNeeded ||= written !== bytesWritten[index];
      bytesWritten[index] = written;
    }
    if (isNeeded) sendControl({ kind: "flush", bytesWritten });
    return isNeeded;
  }

  function turn(): void {
    setImmediate(turn);
    idleTurns = flushStores() || untilMs > nowMs ? 0 : idleTurns + 1;
    if (isRunning && idleTurns >= IDLE_TURNS && timers.size > 0) {
      untilMs = Math.max(nowMs, nextTimerMs);
      idleTurns = 0;
    }
    nowMs = untilMs;
    if (nowMs >= nextTimerMs) runTimers();
  }
  setImmediate(turn);

  return {
    clock: {
      monotonicMs: () => nowMs,
      wallMs: () => START_WALL_MS + Math.floor(nowMs),
      uptimeMs: () => nowMs,
      after: shareTimeouts({ after, monotonicMs: () => nowMs }),
      afterTurn: systemClock.afterTurn,
      sleep: sleepBy(after),
      busyShare: () => busyShare,
    },
    async withStoreSocket(open) {
      const take = (message: unknown): void =>
        void sockets.push((message as { readonly socket: Socket }).socket);
      subscribe("net.client.socket", take);
      try {
        return await open();
      } finally {
        unsubscribe("net.client.socket", take);
      }
    },
    spend(ms) {
      untilMs += ms;
    },
    startClock() {
      isRunning = true;
      idleTurns = 0;
    },
    setBusyShare(share) {
      busyShare = share;
    },
  };
}
