import { randomBytes } from "node:crypto";
import { uptime } from "node:os";
import { performance } from "node:perf_hooks";
import type { Clock, Random } from "../proposals/ports.ts";
import { sleepBy } from "../proposals/timers.ts";

const BUSY_WINDOW_MS = 100;

function after(ms: number, run: () => void): () => void {
  const timer = setTimeout(run, ms);
  return () => clearTimeout(timer);
}

export const systemClock: Clock = {
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  // macOS derives its uptime from the wall clock in whole seconds, which would only make a short interval look like a second.
  uptimeMs: process.platform === "darwin" ? () => Date.now() : () => uptime() * 1_000,
  after,
  afterTurn: (run) => void setImmediate(run),
  sleep: sleepBy(after),
  busyShare: createBusyShare(),
};

/** Measures over windows of at least 100 ms. Calls within a window get the result of the window before. */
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
