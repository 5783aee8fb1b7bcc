/**
 * Batches the reads of one turn of the event loop (PROPOSAL 61d). Node runs microtasks after each
 * request that it parses, so store/read-together.ts alone would send one command for each request.
 */
import type { Key } from "../../protocol/types.ts";
import type { Clock } from "../ports.ts";

/**
 * With its replica record, a full batch fills one command of store/read-together.ts, so no batch is
 * split between two.
 */
const KEYS_MAX = 99;

type Waiter<Read, Result> = {
  readonly read: Read;
  resolve(result: Result): void;
  reject(error: unknown): void;
};

/**
 * A batch is closed before `serve` is called, so whatever `serve` reads is read after each of its
 * reads began.
 *
 * @param serve returns one result for each read. If it fails, each read is served alone, so that a
 *   corrupt key fails only its own readers
 */
export function byTurn<Read extends { readonly key: Key }, Result>(
  clock: Pick<Clock, "afterTurn">,
  serve: (reads: readonly Read[]) => Promise<readonly Result[]>,
): (read: Read) => Promise<Result> {
  const waiting: Waiter<Read, Result>[] = [];

  async function serveBatch(batch: readonly Waiter<Read, Result>[]): Promise<void> {
    try {
      const results = await serve(batch.map(({ read }) => read));
      for (const [i, { resolve }] of batch.entries()) resolve(results[i] as Result);
    } catch (error) {
      if (batch.length === 1) batch[0]?.reject(error);
      else for (const waiter of batch) void serveBatch([waiter]);
    }
  }

  function endTurn(): void {
    const keys = new Set<Key>();
    let batch: Waiter<Read, Result>[] = [];
    for (const waiter of waiting.splice(0)) {
      if (keys.size === KEYS_MAX && !keys.has(waiter.read.key)) {
        void serveBatch(batch);
        batch = [];
        keys.clear();
      }
      keys.add(waiter.read.key);
      batch.push(waiter);
    }
    void serveBatch(batch);
  }

  return (read) =>
    new Promise((resolve, reject) => {
      if (waiting.push({ read, resolve, reject }) === 1) clock.afterTurn(endTurn);
    });
}
