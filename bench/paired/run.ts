/** Runs a benchmark that holds resources, and releases them however it ends. */
import { stopOnSignals } from "../../cli/dev/stop-on-signals.ts";
import { CommandError, exit, exitCodeOf, messageOf } from "../../cli/exit.ts";

export type Scope = {
  /** Aborted by Ctrl-C and similar signals. */
  readonly signal: AbortSignal;
  /** Registers a cleanup. They run in reverse order. */
  defer(cleanUp: () => unknown): void;
  /**
   * Registers the cleanup of a resource that is still starting, so that Ctrl-C during the start
   * does not leak it.
   */
  acquire<T>(starting: Promise<T>, release: (resource: T) => unknown): Promise<T>;
};

/** Runs `act`, and then its cleanups. An abort starts them at once. @throws the first error */
export async function withScope<T>(
  signal: AbortSignal,
  act: (scope: Scope) => Promise<T>,
): Promise<T> {
  const cleanUps: (() => unknown)[] = [];
  const scope: Scope = {
    signal,
    defer: (cleanUp) => void cleanUps.push(cleanUp),
    acquire(starting, release) {
      cleanUps.push(() => starting.then(release, () => undefined));
      return starting;
    },
  };
  signal.throwIfAborted();
  const aborted = new Promise<never>((_, reject) =>
    signal.addEventListener("abort", () => reject(signal.reason)),
  );
  const result = Promise.race([act(scope), aborted]);
  const errors: unknown[] = [];
  const record = (error: unknown): void => void errors.push(error);
  await result.catch(record);
  for (let cleanUp = cleanUps.pop(); cleanUp !== undefined; cleanUp = cleanUps.pop())
    await Promise.resolve().then(cleanUp).catch(record);
  if (errors.length > 0) throw errors[0];
  return result;
}

/** Ends the process afterwards, since a load that was interrupted still has timers. */
export async function runBenchmark(
  benchmark: (signal: AbortSignal) => Promise<void>,
): Promise<never> {
  try {
    await benchmark(stopOnSignals(new CommandError("interrupted")).signal);
    process.exit(exit.done);
  } catch (error) {
    console.error(`bench: ${messageOf(error)}`);
    process.exit(exitCodeOf(error));
  }
}
