/**
 * Measures the CPU time, the longest block of the event loop and the allocations of a piece of work
 * in this process.
 */
import { GCProfiler, getHeapStatistics } from "node:v8";

export type Cost = {
  readonly cpuMs: number;
  readonly blockMs: number;
  readonly allocatedBytes: number;
};

export async function measure<T>(work: () => Promise<T>): Promise<Cost & { readonly result: T }> {
  const profiler = new GCProfiler();
  const before = getHeapStatistics();
  let blockMs = 0;
  let externalBytes = 0;
  let lastCpuMs = usedCpuMs();
  let lastWallMs = performance.now();
  const start = { cpuMs: lastCpuMs, wallMs: lastWallMs };
  const endTurn = () => {
    const nowCpuMs = usedCpuMs();
    const nowWallMs = performance.now();
    // CPU time may include V8's background threads, and wall time other processes. Each is an upper
    // bound on the main thread's time.
    const turnMs = Math.min(nowCpuMs - lastCpuMs, nowWallMs - lastWallMs);
    blockMs = Math.max(blockMs, turnMs);
    if (turnMs > 1)
      externalBytes = Math.max(
        externalBytes,
        getHeapStatistics().external_memory - before.external_memory,
      );
    lastCpuMs = nowCpuMs;
    lastWallMs = nowWallMs;
  };
  let next = setImmediate(function everyTurn() {
    endTurn();
    next = setImmediate(everyTurn);
  });
  profiler.start();
  const result = await work().finally(() => clearImmediate(next));
  endTurn();
  // A thread's CPU time may advance only at scheduler ticks, so a sum of short turns would be 0.
  const cpuMs = Math.min(lastCpuMs - start.cpuMs, lastWallMs - start.wallMs);
  let heapBytes = getHeapStatistics().used_heap_size - before.used_heap_size;
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    heapBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  return { result, cpuMs, blockMs, allocatedBytes: heapBytes + externalBytes };
}

/** Node 20 has no CPU time for one thread. */
function usedCpuMs(): number {
  const { user, system } = process.threadCpuUsage?.() ?? process.cpuUsage();
  return (user + system) / 1_000;
}
