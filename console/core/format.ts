/** Numbers and times as the console shows them. */

import { formatBytes, formatCount, plural } from "../../admin/health/format.ts";

export { formatBytes, formatCount, plural };

/** "Moved 3 keys". A retry can count only the keys that the interrupted attempt left. */
export function formatKeysDone(participle: string, count: number, isRetry: boolean): string {
  if (isRetry && count === 0)
    return `The interrupted attempt left no key to be ${participle.toLowerCase()}`;
  return `${participle} ${isRetry ? "the remaining " : ""}${plural(count, "key")}`;
}

export function formatDuration(ms: number): string {
  if (ms < 1_000) return `${formatCount(ms)} ms`;
  const seconds = Math.round(ms / 1_000);
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 60) return `${minutes} min ${seconds % 60} s`;
  const hours = Math.floor(minutes / 60);
  return hours < 24
    ? `${hours} h ${minutes % 60} min`
    : `${Math.floor(hours / 24)} d ${hours % 24} h`;
}

/** "14:05:09", in the browser's time zone. */
export function formatTime(wallMs: number): string {
  const date = new Date(wallMs);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(":");
}

/** "2026-03-01 14:05:09 +01:00", in the browser's time zone. `parseTime` accepts this form. */
export function formatDateTime(wallMs: number): string {
  return `${formatDate(wallMs)} ${formatTime(wallMs)} ${formatZone(wallMs)}`;
}

/** "2026-03-01 14:00–15:00 +01:00", for the hour that starts at `wallMs`. */
export function formatHour(wallMs: number): string {
  return `${formatDate(wallMs)} ${formatTime(wallMs).slice(0, -3)}–${formatTime(wallMs + 3_600_000).slice(0, -3)} ${formatZone(wallMs)}`;
}

/** "UTC" or "-08:00": the offset of the browser's time zone at that time. */
export function formatZone(wallMs: number): string {
  const behindMinutes = new Date(wallMs).getTimezoneOffset();
  const minutes = Math.abs(behindMinutes);
  return minutes === 0
    ? "UTC"
    : `${behindMinutes > 0 ? "-" : "+"}${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}`;
}

function formatDate(wallMs: number): string {
  const date = new Date(wallMs);
  return `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())}`;
}

function twoDigits(number: number): string {
  return String(number).padStart(2, "0");
}
