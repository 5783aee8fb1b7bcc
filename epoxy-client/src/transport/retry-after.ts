/**
 * Parses the Retry-After header (RFC 9110, section 10.2.3), which says how long to wait before the
 * next attempt.
 */

/** null: the response has no valid Retry-After. */
export function retryAfterMs(headers: Readonly<Record<string, string>>): number | null {
  const text = headers["retry-after"]?.trim() ?? "";
  if (/^\d+$/.test(text)) return Number(text) * 1_000;
  // A date is compared with the server's own clock, if the response has a Date header.
  const thenMs = dateMs(text);
  const nowMs = dateMs(headers["date"] ?? "");
  return Number.isNaN(thenMs)
    ? null
    : Math.max(0, thenMs - (Number.isNaN(nowMs) ? Date.now() : nowMs));
}

/**
 * All three allowed formats begin with the day of the week. The oldest has no time zone, and means
 * GMT.
 */
function dateMs(text: string): number {
  if (!/^[a-z]{3,9},? /i.test(text)) return Number.NaN;
  return Date.parse(/ GMT$/i.test(text) ? text : `${text} GMT`);
}
