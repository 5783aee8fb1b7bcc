/** Restores a backup's file into an empty Redis. `epoxy server --bootstrap` then begins a new cluster with its keys. */
import { type Origin, type RestoreOptions, restoreKeys } from "../../proposals/backup/restore.ts";
import type { BackupEntry } from "../../proposals/backup/take.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { openStore } from "../redis/open-store.ts";
import { parseRedisUrl } from "../settings/settings.ts";
import { createLogger, printableUrl } from "../telemetry/log.ts";
import { entriesOf, type Source } from "./read.ts";

export { TOKEN_BASE_MAX } from "../../protocol/tokens.ts";
export type { RestoreOptions };

/** Short, since a person waits for the command. */
const CONNECT_MS = 3_000;

/**
 * @param source must have passed `checkBackup`. It is read a second time, since it may be larger than this machine's memory
 * @param onProgress called with the number of keys written so far
 * @returns the number of keys
 * @throws EpoxyError badRequest when Redis is not empty or its URL is wrong; notReady when it cannot be reached, or may lose data
 */
export async function restore(
  source: Source,
  redisUrl: string,
  onProgress: (keys: number) => void,
  options: RestoreOptions = {},
): Promise<number> {
  const problems: string[] = [];
  parseRedisUrl(redisUrl, problems);
  if (problems[0] !== undefined) throw new EpoxyError("badRequest", problems[0]);
  const log = createLogger({ level: "warn" });
  const store = await openStore({ url: redisUrl, processId: `restore-${process.pid}`, log, connectMs: CONNECT_MS });
  try {
    const place = `the Redis at ${printableUrl(redisUrl)}`;
    const problems = await store.checkDurability();
    if (problems.length > 0) throw new EpoxyError("notReady", `${place} would not keep what is restored: ${problems.join(" ")}`);
    return await restoreKeys(keysOf(source), {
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

export async function* keysOf(source: Source): AsyncGenerator<BackupEntry, Origin> {
  const { head, floor } = yield* entriesOf(source);
  return { restores: head.restores ?? 0, tokenBase: head.tokenBase ?? 0, floor };
}
