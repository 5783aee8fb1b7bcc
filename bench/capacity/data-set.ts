/**
 * The keys and values of the capacity and snapshot benchmarks, and their restore into an empty
 * store.
 */
import { randomBytes } from "node:crypto";
import { type Origin, restoreKeys } from "../../proposals/backup/restore.ts";
import type { BackupEntry } from "../../proposals/backup/take.ts";
import type { Key } from "../../protocol/types.ts";
import { openStore } from "../../server/store/open.ts";

const noLog = { debug() {}, info() {}, warn() {}, error() {} };
/** Small, as in `epoxy restore`, since no key is read again. */
const cacheEntriesMax = 5_000;

/**
 * 256 bytes. PostgreSQL does not compress rows as small as these, so one value for all keys takes
 * as much space as different ones.
 */
export const value = randomBytes(128).toString("hex");

/** 24 bytes, which sort like the numbers. */
export function keyOf(number: number): Key {
  return `capacity/${`${number}`.padStart(15, "0")}` as Key;
}

/** Writes the keys as `epoxy restore` does, in the order of a backup. */
export async function restoreDataSet(
  url: string,
  keys: number,
  signal: AbortSignal,
  onProgress: (keys: number) => void,
): Promise<void> {
  const state = { value: Buffer.from(value), version: 1 };
  async function* entries(): AsyncGenerator<BackupEntry, Origin> {
    for (let number = 0; number < keys; number++) {
      signal.throwIfAborted();
      yield [keyOf(number), state, 0];
    }
    return { restores: 0, floor: null };
  }
  const store = await openStore({ url, processId: "bench", log: noLog, cacheEntriesMax });
  try {
    await restoreKeys(entries(), {
      store,
      place: "the benchmark's store",
      incarnation: randomBytes(16).toString("hex"),
      onProgress,
    });
  } finally {
    await store.close();
  }
}
