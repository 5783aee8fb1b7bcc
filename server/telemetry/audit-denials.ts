/**
 * Bounds the audit lines that clients without a token can cause. The first of each minute are
 * written, and the others are counted in one line at its end.
 */
import type { Clock } from "../../proposals/ports.ts";

const WINDOW_MS = 60_000;
const LINES_MAX = 10;
/** Bounds the memory, and the length of the line. */
const ADDRESSES_MAX = 100;

/** @returns a function that counts a denial, and returns whether it gets no line of its own */
export function aggregateDenials(
  write: (fields: Record<string, unknown>) => void,
  clock: Pick<Clock, "after">,
): (address: string | null) => boolean {
  let denials = 0;
  const addresses = new Map<string, number>();
  const endWindow = (): void => {
    if (denials > LINES_MAX)
      write({
        tokenName: null,
        address: null,
        operation: "aggregate",
        outcome: "denied",
        leftOut: denials - LINES_MAX,
        addresses: Object.fromEntries(addresses),
        keys: [],
      });
    denials = 0;
    addresses.clear();
  };
  return (address) => {
    if (denials++ === 0) clock.after(WINDOW_MS, endWindow);
    if (denials <= LINES_MAX) return false;
    if (address !== null && (addresses.has(address) || addresses.size < ADDRESSES_MAX))
      addresses.set(address, (addresses.get(address) ?? 0) + 1);
    return true;
  };
}
