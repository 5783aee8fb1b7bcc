import { randomBytes } from "node:crypto";
import { uptime } from "node:os";
import { performance } from "node:perf_hooks";
import type { Clock, Random } from "../proposals/ports.ts";
import { sleepBy } from "../proposals/timers.ts";
import { shareTimeouts } from "./timeouts.ts";

const BUSY_WINDOW_MS = 100;

/** Node's own timer. A deadline may have passed, and Node warns of a negative delay. */
export const systemTimer: Clock["after"] = (ms, run) => {
  const timer = setTimeout(run, Math.max(0, ms));
  return () => clearTimeout(timer);
};
const monotonicMs = (): number => performance.now();

export const systemClock: Clock = {
  monotonicMs,
  wallMs: () => Date.now(),
  // macOS derives its uptime from the wall clock in whole seconds, which would only make a short
  // interval look like a second.
  uptimeMs: process.platform === "darwin" ? () => Date.now() : () => uptime() * 1_000,
  after: shareTimeouts({ after: systemTimer, monotonicMs }),
  afterTurn: (run) => void setImmediate(run),
  // A sleep is expected to run in full, so sharing would only add a wake-up.
  sleep: sleepBy(systemTimer),
  busyShare: createBusyShare(),
};

/**
 * Measures over windows of at least 100 ms. Calls within a window get the result of the window
 * before.
 */
function createBusyShare(): () => number {
  let last = performance.eventLoopUtilization();
  let lastMs = performance.now();
  let share = 0;
  return () => {
    const nowMs = performance.now();
    if (nowMs - lastMs < BUSY_WINDOW_MS) return share;
    const now = performance.eventLoopUtilization();
    share = performance.eventLoopUtilization(now, last).utilization;
    last = now;
    lastMs = nowMs;
    return share;
  };
}

export const systemRandom: Random = {
  next: () => Math.random(),
  id: () => randomBytes(16).toString("hex"),
};
