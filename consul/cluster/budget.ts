/**
 * Bounds the memory of lists, transactions and unsent responses together, since a small request can
 * load much data.
 */
import { BUFFERED_BYTES_MAX } from "../rules/limits.ts";
import { Refusal } from "../rules/refusal.ts";

/**
 * Smaller amounts are bounded by the number of requests, so that large lists cannot fail the reads
 * of a lock's holder.
 */
const COUNTED_BYTES_MIN = 16 * 1024;

/** One request's share of the budget. */
export type Reservation = {
  /** Data that several requests share counts once. @throws Refusal if the budget is exhausted */
  add(data: object, bytes: number): void;
  release(): void;
};

export function createBudget(): () => Reservation {
  const shares = new Map<object, { readonly bytes: number; holders: number }>();
  let usedBytes = 0;
  return () => {
    const held: object[] = [];
    let isReleased = false;
    return {
      add(data, bytes) {
        if (isReleased || bytes < COUNTED_BYTES_MIN) return;
        const share = shares.get(data) ?? { bytes, holders: 0 };
        if (share.holders === 0 && usedBytes + bytes > BUFFERED_BYTES_MAX)
          throw new Refusal(429, "This gateway has too many large reads in flight: retry later");
        if (share.holders++ === 0) usedBytes += bytes;
        shares.set(data, share);
        held.push(data);
      },
      release() {
        isReleased = true;
        for (const data of held.splice(0)) {
          const share = shares.get(data);
          if (share === undefined || --share.holders > 0) continue;
          shares.delete(data);
          usedBytes -= share.bytes;
        }
      },
    };
  };
}
