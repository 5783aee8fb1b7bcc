/**
 * Polling and timeouts for tests. `EPOXY_TEST_TIMEOUT_SCALE` multiplies the real-time timeouts, for
 * a slow or busy machine.
 */
import { setTimeout as sleep } from "node:timers/promises";

type Condition = () => boolean | Promise<boolean>;
type PollClock = { monotonicMs(): number; sleep(ms: number): Promise<unknown> };

/** Keeps every scaled timeout below the 2^31 ms at which a timer overflows. */
const scaleMax = 100;

export function parseTimeoutScale(text: string | undefined): number {
  if (text === undefined || text === "") return 1;
  const scale = Number(text);
  if (scale > 0 && scale <= scaleMax) return scale;
  throw new Error(
    `EPOXY_TEST_TIMEOUT_SCALE must be a number above 0 and at most ${scaleMax}, not ${JSON.stringify(text)}`,
  );
}

const scale = parseTimeoutScale(process.env["EPOXY_TEST_TIMEOUT_SCALE"]);

/**
 * Scales a real-time timeout that suits a healthy machine with two cores. Virtual time is never
 * scaled.
 */
export const scaled = (ms: number): number => Math.ceil(ms * scale);

/**
 * The timeout of one wait in real time. It only detects a hang: assert how soon something happens
 * in virtual time.
 */
export const hangTimeoutMs = scaled(90_000);

const realClock: PollClock = { monotonicMs: () => performance.now(), sleep };

/** Makes an `until` that polls on `clock`. */
export function untilOn(clock: PollClock, defaultTimeoutMs: number) {
  return async (
    what: string,
    holds: Condition,
    timeoutMs = defaultTimeoutMs,
    everyMs = 20,
  ): Promise<void> => {
    const endMs = clock.monotonicMs() + timeoutMs;
    while (!(await holds())) {
      if (clock.monotonicMs() > endMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
      await clock.sleep(everyMs);
    }
  };
}

/**
 * Polls in real time until the condition holds. It fails at once if the condition throws, and names
 * `what` on a timeout.
 */
export const until = untilOn(realClock, hangTimeoutMs);

/**
 * Like `until`, for a condition that may throw before it holds, such as a request to a starting
 * server. Returns the elapsed ms.
 */
export async function eventually(
  what: string,
  timeoutMs: number,
  holds: Condition,
  everyMs = 50,
): Promise<number> {
  const startMs = performance.now();
  let lastError = "";
  const attempt = async (): Promise<boolean> => {
    lastError = "";
    try {
      return await holds();
    } catch (error) {
      lastError = ` (${error instanceof Error ? error.message : String(error)})`;
      return false;
    }
  };
  await until(what, attempt, timeoutMs, everyMs).catch((timeout: Error) => {
    throw new Error(`${timeout.message}${lastError}`);
  });
  return performance.now() - startMs;
}
