/**
 * Simulates power loss and slow fsync. `synced.c` intercepts the system calls of Redis and
 * PostgreSQL.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Compiles it into `folder`, which outlives the cluster.
 * @returns its path; null where there is no Linux or no C compiler
 */
export function compileSynced(folder: string): string | null {
  if (lacksCompiler() !== null) return null;
  const library = join(folder, "synced.so");
  execFileSync("cc", [
    "-shared",
    "-fPIC",
    "-O2",
    "-o",
    library,
    fileURLToPath(new URL("synced.c", import.meta.url)),
    "-ldl",
  ]);
  // Root runs PostgreSQL as another user.
  for (const path of [folder, library]) chmodSync(path, 0o755);
  return library;
}

export function lacksCompiler(): string | null {
  if (process.platform !== "linux") return "Linux, for LD_PRELOAD";
  try {
    execFileSync("cc", ["--version"], { stdio: "ignore" });
    return null;
  } catch {
    return "a C compiler (cc)";
  }
}

/**
 * Truncates the newest log of a stopped Redis to its last fsync.
 * @returns the number of bytes removed
 */
export function truncateToSynced(redisFolder: string): number {
  const log = newestLog(redisFolder);
  const lengthFile = join(redisFolder, `${log.slice(log.lastIndexOf("/") + 1)}.synced`);
  // A log of which nothing was ever synced.
  const synced = existsSync(lengthFile) ? Number(readFileSync(lengthFile, "utf8")) : 0;
  const { size } = statSync(log);
  if (!Number.isSafeInteger(synced) || synced > size)
    throw new Error(`${log} has ${size} bytes, and ${synced} were synced`);
  truncateSync(log, synced);
  return size - synced;
}

/**
 * Undoes the writes to the WAL of a stopped PostgreSQL that no sync has followed.
 * @returns their number
 */
export function undoUnsyncedWal(data: string): number {
  const folder = join(data, "pg_wal");
  let undone = 0;
  for (const name of readdirSync(folder).filter((each) => each.endsWith(".undo"))) {
    const records = readFileSync(join(folder, name));
    const writes: { readonly offset: number; readonly old: Buffer }[] = [];
    // The write of a record that was cut short never began.
    for (let at = 16, length = 0; at <= records.length; at += length + 16) {
      length = Number(records.readBigInt64LE(at - 8));
      if (at + length <= records.length)
        writes.push({
          offset: Number(records.readBigInt64LE(at - 16)),
          old: records.subarray(at, at + length),
        });
    }
    const segment = openSync(join(folder, name.slice(0, -".undo".length)), "r+");
    for (const { offset, old } of writes.toReversed())
      writeSync(segment, old, 0, old.length, offset);
    closeSync(segment);
    rmSync(join(folder, name));
    undone += writes.length;
  }
  return undone;
}

/** 0: as fast as it is. */
export function slowSync(redisFolder: string, ms: number): void {
  const file = join(redisFolder, "fsync-delay");
  if (ms === 0) rmSync(file, { force: true });
  else writeFileSync(file, `${ms * 1000}`);
}

export function newestLog(redisFolder: string): string {
  const folder = join(redisFolder, "appendonlydir");
  const newest = readdirSync(folder)
    .filter((name) => name.endsWith(".incr.aof"))
    .sort((a, b) => a.length - b.length || a.localeCompare(b))
    .at(-1);
  if (newest === undefined) throw new Error(`no log in ${folder}`);
  return join(folder, newest);
}
