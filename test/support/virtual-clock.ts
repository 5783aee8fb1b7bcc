/**
 * The virtual clock that all tests of a process share. Whenever every promise has settled, it jumps
 * to the next timer, so a test waits no real time and its events come in the same order on every
 * machine.
 *
 * It does not wait for sockets, files or child processes: every timeout would expire before they
 * respond. Tests with real I/O use `steadyClock`.
 */
import type { Clock } from "../../proposals/ports.ts";
import { sleepBy } from "../../proposals/timers.ts";
import { createSchedule } from "../../sim/schedule.ts";

/**
 * Early in an hour, so that no test crosses into the next hour of idempotency records by accident.
 */
const WALL_START_MS = Date.UTC(2026, 0, 1, 12, 5);

const schedule = createSchedule();
let isRunning = false;

/** Fires timers until none is left. An idle clock does not keep the process alive. */
async function run(): Promise<void> {
  isRunning = true;
  try {
    await schedule.run(() => false, 1);
  } finally {
    isRunning = false;
  }
}

function after(ms: number, callback: () => void): () => void {
  const event = schedule.after(ms, callback);
  // If a callback throws, the rejection is unhandled and fails the test, as an exception in a real
  // timer does.
  if (!isRunning) void run();
  return () => schedule.cancel(event);
}

export const virtualClock: Clock = {
  monotonicMs: schedule.nowMs,
  uptimeMs: schedule.nowMs,
  wallMs: () => WALL_START_MS + Math.floor(schedule.nowMs()),
  after,
  afterTurn: (callback) => void after(0, callback),
  sleep: sleepBy(after),
  busyShare: () => 0,
};
