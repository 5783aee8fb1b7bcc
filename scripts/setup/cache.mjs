// Changes the user's cache. Several set-ups may run at once, so each works in a folder of its own
// and publishes a program by a rename.
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { cacheBin, cacheFolder } from "../tools.mjs";
import { messageOf } from "./run.mjs";

/**
 * Makes a new, empty folder in the cache.
 *
 * @param {string} name
 */
export function newFolder(name, cache = cacheFolder()) {
  try {
    mkdirSync(join(cache, "bin"), { recursive: true });
    return mkdtempSync(join(cache, `${name}-`));
  } catch (error) {
    throw new Error(
      `cannot write to ${cache} (${messageOf(error)}): set XDG_CACHE_HOME to a writable folder`,
    );
  }
}

/**
 * The same in a cache that other users must be able to enter, which root's umask may prevent.
 *
 * @param {string} name
 * @param {string} cache
 */
export function newSharedFolder(name, cache) {
  const umask = process.umask(0o022);
  try {
    return newFolder(name, cache);
  } finally {
    process.umask(umask);
  }
}

/**
 * Does some work in a folder that is removed afterwards.
 *
 * @template T
 * @param {(folder: string) => Promise<T>} work
 */
export async function withScratchFolder(work) {
  const folder = newFolder("tmp");
  try {
    return await work(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  }
}

/**
 * Moves a self-contained program from a scratch folder to the cache's programs.
 *
 * @param {string} program
 */
export function publish(program) {
  renameSync(program, join(cacheBin(), basename(program)));
}

/**
 * Links to a program that must stay beside its shared libraries.
 *
 * @param {string} program
 */
export function publishLink(program, cache = cacheFolder()) {
  const link = join(cache, "bin", basename(program));
  symlinkSync(relative(join(cache, "bin"), program), `${link}.${process.pid}`);
  renameSync(`${link}.${process.pid}`, link);
}
