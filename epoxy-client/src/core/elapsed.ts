/**
 * Measures elapsed time as the maximum of several clocks, since `performance.now()` stops on Linux
 * while the machine is suspended.
 */
type Os = { readonly uptime: () => number };

/** Not an import: browsers have no such module. */
const os = (
  globalThis.process as { getBuiltinModule?: (name: string) => Os } | undefined
)?.getBuiltinModule?.("node:os");

const clocksMs = (): readonly number[] => [
  performance.now(),
  Date.now(),
  (os?.uptime() ?? 0) * 1_000,
];

/** Starts a stopwatch. The returned function gives the elapsed milliseconds. */
export function stopwatch(): () => number {
  const beganMs = clocksMs();
  return () => Math.max(...clocksMs().map((nowMs, i) => nowMs - (beganMs[i] as number)));
}
