/**
 * Writes the file of `epoxy backup`, with one JSON object per line:
 * - a header;
 * - an entry for each scanned key, interleaved with one for each change that was executed during
 *   the scan. The last entry of a key wins, so the file is a consistent snapshot at one point of
 *   the execution order;
 * - if the cluster purges tombstones, a line with its floor after the last change
 *   (TOMBSTONES step 10);
 * - a trailer with the numbers of entries and of scanned keys, and the SHA-256 of all bytes before
 *   it. A file without it is truncated.
 */
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { type BackupEntry, type BackupSource, takeBackup } from "../../proposals/backup/take.ts";
import type { Limits } from "../../protocol/limits.ts";
import { type JsonBytes, keyToJson, valueToJson } from "../http/json.ts";

/**
 * The newest format, for clusters that purge tombstones. Format 2 has no floor. Format 1, for
 * clusters of format 1, has no leases.
 */
export const FORMAT = 3;
export type Head = {
  readonly epoxyBackup: number;
  readonly cluster: string;
  readonly clusterId: string;
  readonly replica: number;
  readonly epoch: number;
  readonly takenAt: string;
  /**
   * True if the read barrier failed, so that writes acknowledged before `takenAt` may be missing.
   * Backups of releases up to 0.3.0 lack it.
   */
  readonly stale?: boolean;
  /**
   * Lost and corrupt records were left out, so keys of any age may be missing. Such a backup is
   * also marked as stale.
   */
  readonly incomplete?: true;
  /**
   * `tokenBase` in units of 2^32, rounded down, for earlier releases. Absent if the data was never
   * restored.
   */
  readonly restores?: number;
  /**
   * The base of the cluster's fencing tokens. Absent if it is 0, and in backups of earlier
   * releases.
   */
  readonly tokenBase?: number;
};
/**
 * A tombstone has the value null and keeps its version, since the versions of a key never repeat. A
 * leased key names its lease and the TTL, which is 0 if the lease has expired or was revoked and
 * the key is about to be deleted.
 */
export type EntryLine = {
  readonly key: JsonBytes;
  readonly value: JsonBytes | null;
  readonly version: number;
  readonly lease?: { readonly id: string; readonly ttlMs: number };
};
export type FloorLine = { readonly floor: number };
export type End = {
  readonly end: { readonly entries: number; readonly keys: number; readonly sha256: string };
};

/** Lines are buffered into chunks of this many characters. */
const CHUNK_LENGTH = 64 * 1024;

/** @param beforeEnd may throw, so that the file stays truncated. @throws as `takeBackup` */
export async function* backupLines(
  store: BackupSource,
  head: Head,
  limits: Limits,
  beforeEnd?: () => void,
): AsyncGenerator<Buffer> {
  const hash = createHash("sha256");
  async function* take(lines: readonly object[]): AsyncGenerator<Buffer> {
    let text = "";
    for (const [i, line] of lines.entries()) {
      text += `${JSON.stringify(line)}\n`;
      if (text.length < CHUNK_LENGTH && i + 1 < lines.length) continue;
      const bytes = Buffer.from(text);
      hash.update(bytes);
      yield bytes;
      text = "";
      // Yield to the event loop, since building a chunk blocks votes and client requests.
      await setImmediate();
    }
  }
  const pages = takeBackup(store, head.epoxyBackup === FORMAT, limits);
  // Read before the header is sent, so that a replica without data fails before the response
  // begins.
  let page = await pages.next();
  yield* take([head]);
  let entries = 0;
  for (; page.done !== true; page = await pages.next()) {
    entries += page.value.length;
    yield* take(page.value.map(lineOf));
  }
  beforeEnd?.();
  const { keys, floor } = page.value;
  if (head.epoxyBackup === FORMAT) yield* take([{ floor } satisfies FloorLine]);
  yield Buffer.from(
    `${JSON.stringify({ end: { entries, keys, sha256: hash.digest("hex") } } satisfies End)}\n`,
  );
}

function lineOf([key, { value, version, lease }, ttlMs]: BackupEntry): EntryLine {
  const line = { key: keyToJson(key), value: valueToJson(value), version };
  return lease === undefined ? line : { ...line, lease: { id: lease, ttlMs } };
}
