/** The CPU time and memory of other processes, as Linux reports them in /proc. */
import { readdirSync, readFileSync } from "node:fs";

/**
 * Linux's unit of CPU time (USER_HZ), which is a hundredth of a second on every supported machine.
 */
const ticksPerSecond = 100;

type Stat = { readonly parent: number; readonly ticks: number; readonly reapedTicks: number };

/**
 * @param postmasters these count with their children, since PostgreSQL forks one for each
 *   connection
 * @returns null if the system does not report it, or a process has ended
 */
export function cpuSecondsOf(
  pids: readonly number[],
  postmasters: readonly number[],
): number | null {
  let ticks = 0;
  for (const pid of [...pids, ...postmasters]) {
    const stat = statOf(pid);
    if (stat === null) return null;
    ticks += stat.ticks + (postmasters.includes(pid) ? stat.reapedTicks : 0);
  }
  const all =
    postmasters.length === 0 ? [] : readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  for (const stat of all.map((name) => statOf(Number(name))))
    if (stat !== null && postmasters.includes(stat.parent)) ticks += stat.ticks;
  return ticks / ticksPerSecond;
}

/** The resident memory, or 0 if the system does not report it. */
export function rssMiBOf(pid: number): number {
  try {
    return Math.round(
      Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1024,
    );
  } catch {
    return 0;
  }
}

function statOf(pid: number): Stat | null {
  try {
    // The name may contain any character. After it, ppid is the 2nd field, and utime, stime, cutime
    // and cstime are the 12th to 15th.
    const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
    const field = (number: number) => Number(fields[number - 1]);
    return { parent: field(2), ticks: field(12) + field(13), reapedTicks: field(14) + field(15) };
  } catch {
    return null;
  }
}
