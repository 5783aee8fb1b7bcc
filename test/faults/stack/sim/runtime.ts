/** The client's clock and randomness in virtual time. */
import type { Runtime } from "../../../../epoxy-client/src/core/runtime.ts";
import { type After, sleepBy } from "../../../../epoxy-client/src/core/waiting.ts";
import type { Rng } from "../../../../sim/random.ts";
import type { World } from "../../../../sim/world.ts";

/** The timers of a paused process wait, and those of a dead one never fire. */
type Process = { pausedMs(): number; isAlive(): boolean };
const RUNNING: Process = { pausedMs: () => 0, isAlive: () => true };

export function createRuntime(
  { schedule }: World,
  rng: Rng,
  { pausedMs, isAlive } = RUNNING,
): Runtime {
  const startTimer: After = (ms, then) => {
    const fire = () => {
      if (pausedMs() > 0) event = schedule.after(pausedMs(), fire);
      else if (isAlive()) then();
    };
    let event = schedule.after(ms, fire);
    return () => schedule.cancel(event);
  };
  // As in Node, a timer takes at least a millisecond, and at most 2^31.
  const after: After = (ms, then) => startTimer(Math.min(Math.max(1, ms), 2 ** 31), then);
  return {
    nowMs: schedule.nowMs,
    stopwatch() {
      const startMs = schedule.nowMs();
      return () => schedule.nowMs() - startMs;
    },
    after,
    sleep: sleepBy(after),
    atEndOfTurn: (then) => void startTimer(0, then),
    random: rng.next,
    randomId: rng.id,
  };
}
