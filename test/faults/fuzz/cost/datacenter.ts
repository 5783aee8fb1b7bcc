/** The replica under test. It runs in memory on the virtual clock, and opens no socket. */
import type { Key } from "../../../../protocol/types.ts";
import { virtualClock } from "../../../support/virtual-clock.ts";
import type { MemoryCluster } from "../../../support/virtual-cluster.ts";

export type Ending = { after(run: () => unknown): void };

export const LARGE_KEY = "large";
/** Stored keys that inputs name. JSON needs six characters for each zero byte. */
export const stored = { small: Buffer.from("1"), [LARGE_KEY]: Buffer.alloc(2 ** 20) };

/** Writes the stored keys that an input has changed. */
export async function restoreKeys(cluster: MemoryCluster): Promise<void> {
  for (const [key, value] of Object.entries(stored) as [Key, Buffer][]) {
    const state = await cluster.replica(1).read(key, "local", 10_000);
    if (state.value?.length !== value.length) await cluster.propose(1, { kind: "set", key, value });
  }
}

/** Fills the change stream with deletes that each record 60 MiB of values. */
export async function storeLargeDeletes(cluster: MemoryCluster): Promise<void> {
  const folders = [..."abcd"].map((folder) =>
    Array.from({ length: 60 }, (_, i) => `deleted/${folder}/${i}` as Key),
  );
  for (const key of folders.flat())
    await cluster.propose(1, { kind: "set", key, value: stored[LARGE_KEY] });
  for (const keys of folders) {
    const commands = keys.map((key) => ({ kind: "set" as const, key, value: null }));
    await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
  }
}

/** As with a real database, each call of the store ends the turn of the event loop. */
export function addStoreLatency(cluster: MemoryCluster): void {
  cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(0.01);
}
