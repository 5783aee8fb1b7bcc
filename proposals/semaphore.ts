/**
 * A weighted FIFO semaphore. It bounds the memory of loaded records, such as those that
 * transactions hold until they commit.
 */
export type Semaphore = {
  /**
   * Resolves with a function that releases the permits. A holder must not acquire again, because
   * two holders could deadlock.
   */
  acquire(needs: number): Promise<() => void>;
  /** Holds one permit while `work` runs. If one is free, `work` starts synchronously. */
  withPermit<T>(work: () => Promise<T>): Promise<T>;
};

/** @param size the total number of permits. A request for more gets all of them */
export function createSemaphore(size: number): Semaphore {
  const waiting: { readonly needs: number; enter(): void }[] = [];
  let free = size;
  function admit(): void {
    for (let next = waiting[0]; next !== undefined && next.needs <= free; next = waiting[0]) {
      waiting.shift();
      free -= next.needs;
      next.enter();
    }
  }
  function enqueue(needs: number): Promise<void> {
    return new Promise((enter) => {
      waiting.push({ needs, enter });
      admit();
    });
  }
  function release(permits: number): void {
    free += permits;
    admit();
  }
  return {
    async acquire(wanted) {
      const needs = Math.min(wanted, size);
      await enqueue(needs);
      return () => release(needs);
    },
    async withPermit(work) {
      if (free > 0 && waiting.length === 0) free--;
      else await enqueue(1);
      try {
        return await work();
      } finally {
        release(1);
      }
    },
  };
}
