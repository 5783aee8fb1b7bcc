/** Sells seats from all regions concurrently without overselling, using a counter with a limit. */
import type { Client } from "../../epoxy-client/src/client.ts";

export type Seats = {
  /**
   * Whether the order has a seat. The same order gets the same result for a day, so it is safe to
   * retry after an error.
   * @throws NothingHappened, OutcomeUnknown
   */
  sell(order: string): Promise<boolean>;
  /** Gives the seat of an order back, once. */
  refund(order: string): Promise<void>;
};

export function createSeats(epoxy: Client, show: string, count: number): Seats {
  const sold = `seats/${show}`;
  const keyOf = (what: string, order: string) => ({ idempotencyKey: `${sold}/${what}/${order}` });
  return {
    async sell(order) {
      const { results } = await epoxy.add(sold, 1, { max: count, ...keyOf("sell", order) });
      return results[0]?.ok === true;
    },
    async refund(order) {
      await epoxy.add(sold, -1, { min: 0, ...keyOf("refund", order) });
    },
  };
}
