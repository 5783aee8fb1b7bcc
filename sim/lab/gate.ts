/**
 * Bounds dependency chains in front of the shipped protocol. Writes of a key go in waves, and a
 * wave starts once the previous one is executed. The writes of a wave are batched, so a datacenter
 * has at most two unexecuted instances per key: that of the first request and that of all others.
 * The gate only delays requests, so it cannot affect safety.
 */
export type Gate = { through(key: string, send: () => Promise<void>): Promise<void> };

/** Each datacenter has its own gate. */
export function createGate(): Gate {
  const waves = new Map<string, { under: number; next: (() => void)[] }>();
  return {
    async through(key, send) {
      const wave = waves.get(key);
      if (wave === undefined) waves.set(key, { under: 1, next: [] });
      else await new Promise<void>((resolve) => wave.next.push(resolve));
      const mine = waves.get(key);
      try {
        await send();
      } finally {
        if (mine !== undefined && --mine.under === 0) {
          if (mine.next.length === 0) waves.delete(key);
          else {
            const next = mine.next.splice(0);
            mine.under = next.length;
            for (const go of next) go();
          }
        }
      }
    },
  };
}
