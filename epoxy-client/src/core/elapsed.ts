/**
 * Measures elapsed time as the maximum of several clocks, since `performance.now()` stops on Linux
 * while the machine is suspended.
 */
type Os = { readonly uptime: () => number };
type Process = { getBuiltinModule?(name: string): Os | undefined };
type Deno = { readonly permissions?: { querySync?(what: object): { readonly state: string } } };

/**
 * The module that tells the machine's uptime, unless the runtime lacks or refuses it. The wall
 * clock then shows a suspension alone.
 */
function findOs(): Os | undefined {
  try {
    // Deno would prompt for the permission on a terminal.
    const { permissions } = (globalThis as { Deno?: Deno }).Deno ?? {};
    const permission = permissions?.querySync?.({ name: "sys", kind: "osUptime" });
    if (permission !== undefined && permission.state !== "granted") return undefined;
    // Not an import: browsers have no such module.
    const found = (globalThis.process as Process | undefined)?.getBuiltinModule?.("node:os");
    found?.uptime();
    return found;
  } catch {
    return undefined;
  }
}
const os = findOs();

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
