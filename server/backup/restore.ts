/**
 * Restores a backup's file into an empty store. `epoxy server --bootstrap` then begins a new
 * cluster with its keys.
 */
import { type Origin, type RestoreOptions, restoreKeys } from "../../proposals/backup/restore.ts";
import type { BackupEntry } from "../../proposals/backup/take.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { printableStoreUrl, storeTerms, urlProblem } from "../settings/store.ts";
import { openStore } from "../store/open.ts";
import { createLogger } from "../telemetry/log.ts";
import { readBackupEntries, type Source } from "./read.ts";

export { TOKEN_BASE_MAX } from "../../protocol/tokens.ts";
export type { RestoreOptions };

/** Short, since a person waits for the command. */
const CONNECT_MS = 3_000;
/** A restore rarely reads a key again, so a cache of the usual size would only take memory. */
const CACHE_ENTRIES_MAX = 5_000;

/**
 * @param source must have passed `checkBackup`. It is read a second time, since it may be larger
 *   than this machine's memory
 * @param onProgress called with the number of keys written so far
 * @returns the number of keys
 * @throws EpoxyError badRequest when the store is not empty or its URL is wrong; notReady when it
 *   cannot be reached, or may lose data
 */
export async function restore(
  source: Source,
  storeUrl: string,
  onProgress: (keys: number) => void,
  options: RestoreOptions = {},
): Promise<number> {
  const problem = urlProblem(storeUrl, "store");
  if (problem !== null) throw new EpoxyError("badRequest", problem);
  const log = createLogger({ level: "warn" });
  const store = await openStore({
    url: storeUrl,
    processId: `restore-${process.pid}`,
    log,
    connectMs: CONNECT_MS,
    setsFailover: false,
    cacheEntriesMax: CACHE_ENTRIES_MAX,
  });
  try {
    const place = `the ${storeTerms({ storeUrl, sources: {} }).noun} at ${printableStoreUrl(storeUrl)}`;
    const problems = await store.checkDurability();
    if (problems.length > 0)
      throw new EpoxyError(
        "notReady",
        `${place} would not keep what is restored: ${problems.join(" ")}`,
      );
    return await restoreKeys(readKeysToRestore(source), {
      ...options,
      store,
      place,
      incarnation: crypto.randomUUID().replaceAll("-", ""),
      onProgress,
    });
  } finally {
    await store.close();
  }
}

export async function* readKeysToRestore(source: Source): AsyncGenerator<BackupEntry, Origin> {
  const { head, floor } = yield* readBackupEntries(source);
  return { restores: head.restores ?? 0, tokenBase: head.tokenBase ?? 0, floor };
}
