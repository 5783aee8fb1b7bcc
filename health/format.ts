/** Numbers as the commands and the console show them. */

export function formatCount(count: number): string {
  return count.toLocaleString("en-US", { maximumFractionDigits: count < 10 ? 1 : 0 });
}

/** "1 key", "2 keys" */
export function plural(count: number, noun: string): string {
  const shown = formatCount(count);
  return `${shown} ${noun}${shown === "1" ? "" : "s"}`;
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
