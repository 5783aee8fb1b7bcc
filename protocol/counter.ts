import type { Bytes } from "./types.ts";

const DIGITS = /^(?:0|-?[1-9][0-9]{0,18})$/;
const CHARS_MAX = 20;

/**
 * The number in a counter's value, which is the canonical decimal text of a signed 64-bit integer.
 * An absent key is 0. null: not a counter.
 */
export function parseCounter(value: Bytes | null): bigint | null {
  if (value === null) return 0n;
  if (value.length > CHARS_MAX) return null;
  const text = String.fromCharCode(...value);
  if (!DIGITS.test(text)) return null;
  const number = BigInt(text);
  return BigInt.asIntN(64, number) === number ? number : null;
}

export function formatCounter(number: bigint): Bytes {
  return new TextEncoder().encode(number.toString());
}

/** Whether `delta` takes the sum past a limit. One that is past it already may come nearer. */
export function isPastLimit(
  sum: bigint,
  { delta, min, max }: { readonly delta: bigint; readonly min: bigint; readonly max: bigint },
): boolean {
  return delta > 0n ? sum > max : delta < 0n && sum < min;
}

/** Adds modulo 2^64, read as signed. Adds that stop at a limit, or fail there, do not commute. */
export function addToCounter(number: bigint, delta: bigint): bigint {
  return BigInt.asIntN(64, number + delta);
}
