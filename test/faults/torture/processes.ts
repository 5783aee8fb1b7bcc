/**
 * Process statistics from Linux. They are 0 if the process is gone or the system does not report
 * them.
 */
import { readdirSync, readFileSync } from "node:fs";

export function rssMiB(pid: number | null): number {
  try {
    return Math.round(
      Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1] ?? 0) / 1024,
    );
  } catch {
    return 0;
  }
}

export function descriptors(pid: number | null): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch {
    return 0;
  }
}
