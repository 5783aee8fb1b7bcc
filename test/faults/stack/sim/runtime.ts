/** The client's clock and randomness in virtual time. */
import type { Runtime } from "../../../../epoxy-client/src/runtime.ts";
import { type After, sleepBy } from "../../../../epoxy-client/src/waiting.ts";
import type { Rng } from "../../../../sim/random.ts";
import type { World } from "../../../../sim/world.ts";

export function createRuntime({ schedule }: World, rng: Rng): Runtime {
  const after: After = (ms, then) => {
    // As in Node, a timer takes at least a millisecond, and at most 2^31.
    const event = schedule.after(Math.min(Math.max(1, ms), 2 ** 31), then);
    return () => schedule.cancel(event);
  };
  return {
    nowMs: schedule.nowMs,
    stopwatch() {
      const startMs = schedule.nowMs();
      return () => schedule.nowMs() - startMs;
    },
    after,
    sleep: sleepBy(after),
    atEndOfTurn: (then) => void schedule.after(0, then),
    random: rng.next,
    randomId: rng.id,
  };
}
