/** The grammar of durations and times, for the command line and the console. */

export const UNIT_MS = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
} as const;
export type Unit = keyof typeof UNIT_MS;

/** In lower case only, because `1M` is a month in other tools. */
const UNIT_NAMES: readonly (readonly [Unit, RegExp])[] = [
  ["ms", /^(?:ms|milliseconds?)$/],
  ["s", /^(?:s|secs?|seconds?)$/],
  ["m", /^(?:m|mins?|minutes?)$/],
  ["h", /^(?:h|hrs?|hours?)$/],
  ["d", /^(?:d|days?)$/],
  ["w", /^(?:w|weeks?)$/],
];
const TERM = /^([\d.]{1,20}) ?([a-z]{1,12}) ?/;
const DATE = /^(\d{4}-\d\d-\d\d|today|yesterday)(?:[T ](.{1,40}))?$/;
const CLOCK = /^(\d\d?)(:\d\d(?::\d\d(?:\.\d{1,9})?)?)(?: ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?))?$/;

/**
 * Parses a duration such as `500ms`, `1.5h`, `1h30m` or `2 days`.
 *
 * @param bareUnit the unit of a number that has none. Without it, such a number is refused
 * @returns milliseconds, or null if the text is not a duration
 */
export function parseDuration(text: string, bareUnit?: Unit): number | null {
  let rest = text.trim();
  if (rest === "") return null;
  const bare = Number(rest);
  if (Number.isFinite(bare))
    return bareUnit === undefined || bare < 0 ? null : inMs(bare, bareUnit);
  let totalMs = 0;
  let previousMs = Number.POSITIVE_INFINITY;
  while (rest !== "") {
    const [term = "", count, name = ""] = TERM.exec(rest) ?? [];
    const unit = UNIT_NAMES.find(([, names]) => names.test(name))?.[0];
    // Units must descend, since `1m30m` is a typing error.
    if (unit === undefined || UNIT_MS[unit] >= previousMs) return null;
    totalMs += inMs(Number(count), unit);
    previousMs = UNIT_MS[unit];
    rest = rest.slice(term.length);
  }
  return Number.isNaN(totalMs) ? null : totalMs;
}

/** Drops the floating-point error, so that `1.1h` is a whole number of milliseconds. */
function inMs(count: number, unit: Unit): number {
  return Number((count * UNIT_MS[unit]).toPrecision(15));
}

/**
 * Parses a duration before now (`2h`, `2 hours ago`), a date (`2026-03-01`, `today`, `yesterday`),
 * a time of day (`14:05`), or a date and a time. A time without a zone is local, and one without a
 * date is today's. `Date.parse` alone would take almost any text for a date.
 *
 * @returns milliseconds since 1970, or null if the text is not a time
 */
export function parseTime(text: string, nowMs: number): number | null {
  const given = text.trim();
  const agoMs = parseDuration(given.replace(/ ago$/, ""));
  if (agoMs !== null) return nowMs - Math.round(agoMs);
  const [, date = "", clock = "00:00"] = DATE.exec(given) ?? ["", "today", given];
  const [, hour, afterHour, zoneName] = CLOCK.exec(clock) ?? [];
  if (hour === undefined) return null;
  const zone = zoneOf(zoneName);
  const day = dayOf(date, zone, nowMs);
  const ms =
    day === null ? Number.NaN : Date.parse(`${day}T${hour.padStart(2, "0")}${afterHour}${zone}`);
  return Number.isNaN(ms) ? null : ms;
}

/** The zone in the form of RFC 3339, which every browser parses. It is empty for local time. */
function zoneOf(name: string | undefined): string {
  if (name === undefined) return "";
  return /^[+-]/.test(name)
    ? `${name.slice(0, 3)}:${name.length > 3 ? name.slice(-2) : "00"}`
    : "Z";
}

/** The day as YYYY-MM-DD, or null if there is no such day. */
function dayOf(date: string, zone: string, nowMs: number): string | null {
  const dayAt = (ms: number): string | null =>
    Number.isNaN(ms) ? null : new Date(ms).toISOString().slice(0, 10);
  const daysAgo = ["today", "yesterday"].indexOf(date);
  // The 30th of February is parsed as a day in March.
  if (daysAgo === -1) return dayAt(Date.parse(date)) === date ? date : null;
  const behindUtcMs =
    zone === ""
      ? new Date(nowMs).getTimezoneOffset() * UNIT_MS.m
      : Date.parse(`1970-01-01T00:00${zone}`);
  return dayAt(nowMs - behindUtcMs - daysAgo * UNIT_MS.d);
}
