/** A point in time on the command line. `Date.parse` alone would take almost any text for a date. */
import { UsageError } from "./exit.ts";

const UNIT_MS: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const DURATION = /^(\d{1,9})([smhd])$/;
const TIME = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d{1,9})?)?(?:Z|[+-]\d\d:?\d\d)?))?$/;

/** @param text a duration before now, or a time of RFC 3339, which is local if it has no zone. @throws UsageError */
export function timeOf(name: string, text: string, nowMs: number): number {
  const [, count, unit = ""] = DURATION.exec(text) ?? [];
  if (count !== undefined) return nowMs - Number(count) * (UNIT_MS[unit] ?? 0);
  const [, day, time = "00:00"] = TIME.exec(text) ?? [];
  const ms = Date.parse(`${day}T${time}`);
  // The 30th of February is parsed as a day in March.
  if (day !== undefined && !Number.isNaN(ms) && new Date(day).toISOString().startsWith(day)) return ms;
  throw new UsageError(
    `${name} must be a duration such as 90s, 15m, 2h or 7d, or a time such as 2026-03-01T14:05:00Z, not ${JSON.stringify(text)}`,
  );
}
