/** Measures the memory that stays reachable. */
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

type Figure = "arrayBuffers" | "heapUsed";

const ROUNDS = 50;
/** The size of the Buffer pool in Node 24.24. That of Node 20 is an eighth of it. */
const POOL_BYTES = 64 * 1024;

export async function retainedBytes(figure: Figure = "arrayBuffers"): Promise<number> {
  setFlagsFromString("--expose-gc");
  // V8 frees buffers concurrently, and finishes that before the next collection.
  for (let i = 0; i < 2; i++) {
    await setImmediate();
    runInNewContext("gc")();
  }
  return process.memoryUsage()[figure];
}

/**
 * Repeats `round` and keeps its results. Each round gets a new pool, as it would among other
 * requests.
 */
export async function assertRetainsLittle(
  round: (i: number) => unknown,
  figure: Figure = "arrayBuffers",
): Promise<void> {
  const { poolSize } = Buffer;
  Buffer.poolSize = POOL_BYTES;
  try {
    const kept = [await round(0)];
    const before = await retainedBytes(figure);
    for (let i = 1; i <= ROUNDS; i++) {
      for (let bytes = 0; bytes <= POOL_BYTES; bytes += 2_048) Buffer.allocUnsafe(2_048);
      kept.push(await round(i));
    }
    const bytes = ((await retainedBytes(figure)) - before) / kept.length;
    assert.ok(bytes < POOL_BYTES / 4, `each round retains ${Math.round(bytes)} bytes`);
  } finally {
    Buffer.poolSize = poolSize;
  }
}
