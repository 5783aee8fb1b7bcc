/** Checks the holders of one lock or semaphore, whichever client or process they use. */
import assert from "node:assert/strict";

export type Turns = ReturnType<typeof createTurns>;
type Holder = { readonly who: string; readonly limit: number; readonly token: number };

export function createTurns(name: string) {
  const holders = new Set<Holder>();
  const served: Holder[] = [];
  return {
    name,
    /** In the order in which their work began. */
    served: served as readonly Holder[],
    /**
     * Call this before the lock is requested. The result runs the work of the holder, and rejects
     * if holders overlap or the token does not rise.
     */
    request(who: string, limit = 1) {
      const servedBefore = served.length;
      return async (token: number, work: () => unknown): Promise<void> => {
        const own = { who, limit, token };
        const isShared = (other: Holder) => limit > 1 && other.limit === limit;
        const others = [...holders];
        if (others.length >= limit || !others.every(isShared))
          assert.fail(`the holders of ${name} overlap: ${JSON.stringify([...others, own])}`);
        // The responses to concurrent requests for a semaphore may arrive in any order.
        const higher = served.find((other, nth) =>
          nth >= servedBefore && isShared(other) ? other.token === token : other.token >= token,
        );
        if (higher !== undefined)
          assert.fail(`the token of ${name} does not rise: ${JSON.stringify([higher, own])}`);
        served.push(own);
        holders.add(own);
        await work();
        holders.delete(own);
      };
    },
  };
}
