/** Durations and times on the command line. */
import { parseDuration, parseTime, UNIT_MS } from "../lib/input/time.ts";
import { UsageError } from "./exit.ts";

const UNITS = { milliseconds: "ms", seconds: "s", days: "d" } as const;

/** @param unit of the result, of the range, and of a number without a unit. @throws UsageError */
export function durationOf(
  name: string,
  text: string,
  min: number,
  max: number,
  unit: keyof typeof UNITS = "seconds",
): number {
  const value = (parseDuration(text, UNITS[unit]) ?? Number.NaN) / UNIT_MS[UNITS[unit]];
  if (value >= min && value <= max) return value;
  const advice = Number.isNaN(value)
    ? `Give a number of ${unit}, or add a unit: ms, s, m, h, d or w. Put larger units first, as in 1h30m`
    : `Give a ${value > max ? "shorter" : "longer"} one${Number.isNaN(Number(text)) ? "" : ", or add a unit: ms, s, m, h, d or w"}`;
  throw new UsageError(
    `${name} must be a duration from ${min} to ${max} ${unit}, not ${JSON.stringify(text)}. ${advice}`,
  );
}

/**
 * An option whose default unit is seconds, in the whole milliseconds that the client takes.
 * @throws UsageError
 */
export function millisecondsOf(
  name: string,
  text: string,
  minSeconds: number,
  maxSeconds: number,
): number {
  return Math.round(durationOf(name, text, minSeconds, maxSeconds) * UNIT_MS.s);
}

/**
 * @param text a duration before now, or a time, which is local if it has no zone.
 * @throws UsageError
 */
export function timeOf(name: string, text: string, nowMs: number): number {
  const ms = parseTime(text, nowMs);
  if (ms !== null) return ms;
  throw new UsageError(
    `${name} must be a duration such as 90s, 1h30m or 7d, or a time such as 14:05, yesterday or 2026-03-01T14:05:00Z, not ${JSON.stringify(text)}`,
  );
}
