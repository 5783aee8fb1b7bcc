/**
 * The client's source of time and randomness. It is a port, so that the simulator can run the real
 * client in virtual time.
 */
import { stopwatch } from "./elapsed.ts";
import { type After, after, type Sleep, sleepBy } from "./waiting.ts";

export type Runtime = {
  /** A monotonic time. It may stop while the machine is suspended. */
  nowMs(): number;
  /**
   * Starts to count. The returned function gives the milliseconds since, including the time that
   * the machine was suspended.
   */
  stopwatch(): () => number;
  readonly after: After;
  readonly sleep: Sleep;
  /** Runs `then` at the end of this turn of the event loop. */
  atEndOfTurn(then: () => void): void;
  /** A number from 0 to below 1, for jitter. */
  random(): number;
  /** A UUID or 32 hex digits, from a cryptographic source. */
  randomId(): string;
};

/**
 * Captured at load time, because a service's tests may install fake timers later. Browsers have no
 * setImmediate.
 */
const immediate: (then: () => void) => unknown =
  typeof setImmediate === "function" ? setImmediate : (then) => setTimeout(then, 0);

export const systemRuntime: Runtime = {
  nowMs: () => performance.now(),
  stopwatch,
  after,
  sleep: sleepBy(after),
  atEndOfTurn: (then) => void immediate(then),
  random: () => Math.random(),
  // A page that came over http has no randomUUID, except from its own machine.
  randomId: () => crypto.randomUUID?.() ?? hexOf(crypto.getRandomValues(new Uint32Array(4))),
};

function hexOf(numbers: Uint32Array): string {
  return Array.from(numbers, (number) => number.toString(16).padStart(8, "0")).join("");
}
