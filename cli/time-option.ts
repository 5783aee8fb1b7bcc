/** Times on the command line. */
import { parseTime } from "../input/time.ts";
import { UsageError } from "./exit.ts";

/** @param text a duration before now, or a time, which is local if it has no zone. @throws UsageError */
export function timeOf(name: string, text: string, nowMs: number): number {
  const ms = parseTime(text, nowMs);
  if (ms !== null) return ms;
  throw new UsageError(
    `${name} must be a duration such as 90s, 1h30m or 7d, or a time such as 14:05, yesterday or 2026-03-01T14:05:00Z, not ${JSON.stringify(text)}`,
  );
}
