/**
 * A bandwidth-limited link. Transfers in flight share the bandwidth equally, and a cancelled
 * transfer frees its share.
 */

/** A virtual or real clock. */
type Timer<Event> = {
  nowMs(): number;
  after(ms: number, run: () => void): Event;
  cancel(event: Event): void;
};

export type LimitedLink = {
  /**
   * Calls `arrive` once `bytes` have been transferred.
   * @returns a function that cancels the transfer
   */
  carry(bytes: number, arrive: () => void): () => void;
  /** The bytes transferred so far, including those of cancelled transfers. */
  carried(): number;
};

/**
 * `endsAt`: the value of the per-transfer byte counter (`each`) at which this transfer completes.
 */
type Transfer = { readonly endsAt: number; readonly arrive: () => void };

/** Tolerance for floating-point error, in bytes. */
const ROUNDING = 0.01;

export function createLimitedLink<Event>(timer: Timer<Event>, bytesPerMs: number): LimitedLink {
  const transfers = new Set<Transfer>();
  /**
   * The bytes that a transfer would have received had it been active since the link was created.
   */
  let each = 0;
  let carried = 0;
  let sinceMs = timer.nowMs();
  let next: Event | null = null;

  function pass(): void {
    const bytes = (timer.nowMs() - sinceMs) * bytesPerMs;
    sinceMs = timer.nowMs();
    if (transfers.size === 0) return;
    each += bytes / transfers.size;
    carried += bytes;
  }
  function plan(): void {
    if (next !== null) timer.cancel(next);
    next = null;
    if (transfers.size === 0) return;
    const first = Math.min(...[...transfers].map(({ endsAt }) => endsAt));
    next = timer.after(((first - each) * transfers.size) / bytesPerMs, () => {
      next = null;
      pass();
      const arrived = [...transfers].filter(({ endsAt }) => endsAt <= each + ROUNDING);
      for (const transfer of arrived) transfers.delete(transfer);
      plan();
      for (const { arrive } of arrived) arrive();
    });
  }
  return {
    carry(bytes, arrive) {
      pass();
      const transfer: Transfer = { endsAt: each + bytes, arrive };
      transfers.add(transfer);
      plan();
      return () => {
        pass();
        if (transfers.delete(transfer)) plan();
      };
    },
    carried() {
      pass();
      return carried;
    },
  };
}
