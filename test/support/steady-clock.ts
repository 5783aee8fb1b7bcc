/**
 * A real-time clock for tests that use real sockets. It stops while this process is descheduled or
 * blocked, so one turn of the event loop takes at most `TURN_MS_MAX` on it. An exchange between two
 * sockets of this process takes a few turns, so no timeout fires merely because the machine is
 * slow. A test that needs no real I/O uses a virtual clock instead, which also skips the waits.
 */
import type { Clock } from "../../proposals/ports.ts";
import { sleepBy } from "../../proposals/timers.ts";

const TICK_MS = 10;
const TURN_MS_MAX = 15;

// Captured at load time, because some tests mock them.
const realMs = performance.now.bind(performance);
const { setTimeout, clearTimeout, setImmediate } = globalThis;

let tick = { realMs: realMs(), steadyMs: 0 };
const monotonicMs = () => tick.steadyMs + Math.min(realMs() - tick.realMs, TURN_MS_MAX);
setInterval(() => {
  tick = { steadyMs: monotonicMs(), realMs: realMs() };
}, TICK_MS).unref();

/** @param keepAlive `mayEnd`: the timer does not keep the process alive */
function after(ms: number, run: () => void, keepAlive: "lives" | "mayEnd" = "lives"): () => void {
  const dueMs = monotonicMs() + ms;
  let timer: NodeJS.Timeout;
  const wait = () => {
    timer = setTimeout(
      () => (monotonicMs() < dueMs ? wait() : run()),
      Math.min(Math.max(1, Math.ceil(dueMs - monotonicMs())), 2 ** 31 - 1),
    );
    if (keepAlive === "mayEnd") timer.unref();
  };
  wait();
  return () => clearTimeout(timer);
}

/** It never reports a busy CPU, so a server sheds no load because of other tests. */
export const steadyClock = {
  monotonicMs,
  uptimeMs: monotonicMs,
  wallMs: () => Date.now(),
  after,
  afterTurn: (run) => void setImmediate(run),
  sleep: sleepBy(after),
  busyShare: () => 0,
} satisfies Clock;
