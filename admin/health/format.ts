/** Numbers and lists as the commands and the console show them. */
import { fixedLimits } from "../../protocol/limits.ts";

export function formatCount(count: number): string {
  return count.toLocaleString("en-US", { maximumFractionDigits: count < 10 ? 1 : 0 });
}

/** "1 key", "2 keys" */
export function plural(count: number, noun: string): string {
  const shown = formatCount(count);
  return `${shown} ${noun}${shown === "1" ? "" : "s"}`;
}

/** "a, b, c", or for more names than a cluster can have voters, "a, b, c and 26 more". */
export function formatNames(names: readonly string[]): string {
  return names.length > fixedLimits.votersMax
    ? `${names.slice(0, 3).join(", ")} and ${names.length - 3} more`
    : names.join(", ");
}

/** "2, 3, 5-32": a run of five or more ids becomes a range. */
export function formatIds(ids: readonly number[]): string {
  const runs: number[][] = [];
  for (const id of ids) {
    const run = runs.at(-1);
    if (run?.at(-1) === id - 1) run.push(id);
    else runs.push([id]);
  }
  return runs
    .map((run) => (run.length < 5 ? run.join(", ") : `${run[0]}-${run.at(-1)}`))
    .join(", ");
}

export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  return `${formatCount(bytes / 1024 ** power)} ${units[power]}`;
}

/** An extrapolated time, without false precision: "about 40 s", "about 12 min", "about 2.5 h". */
export function formatEstimate(seconds: number): string {
  if (seconds < 90) return `about ${Math.max(1, Math.round(seconds))} s`;
  if (seconds < 90 * 60) return `about ${Math.round(seconds / 60)} min`;
  return seconds < 48 * 3_600
    ? `about ${formatCount(seconds / 3_600)} h`
    : `about ${formatCount(seconds / 86_400)} days`;
}
