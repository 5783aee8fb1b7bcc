/** The peak resident memory of processes during a phase. */
import { rssMiBOf } from "../../cli/bench/process-usage.ts";
import type { Supervised } from "../../cli/dev/supervised.ts";
import { formatNumber } from "../paired/report.ts";

/** In MiB, by the role of the process. 0 if the system does not report it. */
export type Peaks = ReadonlyMap<string, number>;

const sampleMs = 50;

/** @param roles the processes of each role, of which the largest counts */
export async function peaksDuring(
  roles: Readonly<Record<string, readonly Pick<Supervised, "pid">[]>>,
  act: () => Promise<void>,
): Promise<Peaks> {
  const peaks = new Map<string, number>();
  function sample(): void {
    for (const [role, processes] of Object.entries(roles)) {
      const now = processes.flatMap((each) => each.pid() ?? []).map(rssMiBOf);
      peaks.set(role, Math.max(peaks.get(role) ?? 0, ...now));
    }
  }
  const timer = setInterval(sample, sampleMs);
  await act().finally(() => clearInterval(timer));
  sample();
  return peaks;
}

export function describePeaks(peaks: Peaks, baseline: Peaks | undefined): string {
  const lines = [...peaks].map(([role, mebibytes]) => {
    const before = baseline?.get(role) ?? 0;
    const start = `  peak memory of ${role}: ${mebibytes === 0 ? "unknown" : `${mebibytes} MiB`}`;
    if (before === 0) return start;
    return `${start}, ${formatNumber(mebibytes / before, 2)} times the baseline's ${before} MiB`;
  });
  return lines.join("\n");
}
