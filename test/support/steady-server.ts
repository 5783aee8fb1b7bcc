/** For server code that takes no clock as a parameter. */
import { systemClock } from "../../server/clock.ts";
import { steadyClock } from "./steady-clock.ts";

const real = { clock: { ...systemClock }, timeout: AbortSignal.timeout };
let users = 0;

function timeout(ms: number): AbortSignal {
  const controller = new AbortController();
  steadyClock.after(
    ms,
    () =>
      controller.abort(
        new DOMException("The operation was aborted due to timeout", "TimeoutError"),
      ),
    "mayEnd",
  );
  return controller.signal;
}

/** Puts `AbortSignal.timeout` on the steady clock until the test ends. */
export function useSteadyTimeouts(t: { after(run: () => unknown): void }): void {
  users++;
  AbortSignal.timeout = timeout;
  t.after(() => {
    if (--users === 0) AbortSignal.timeout = real.timeout;
  });
}

/** Puts the clock of whole servers (`runServer`) on the steady clock too. */
export function useSteadySystemClock(t: { after(run: () => unknown): void }): void {
  useSteadyTimeouts(t);
  Object.assign(systemClock, steadyClock);
  t.after(() => void Object.assign(systemClock, real.clock));
}
