// Lets one set-up at a time change a checkout, because two runs of `npm ci` delete each other's
// files.
import { readlinkSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "./run.mjs";

/**
 * A symbolic link whose target is the holder's process id, so that it is created with its content
 * in one step.
 */
const lock = join(root, ".setup.lock");
const pollMs = 250;

/**
 * @param {import("./run.mjs").Job} job
 * @param {() => Promise<void>} work
 */
export async function withCheckoutLock(job, work) {
  if (!tryLock()) {
    await job.progress.during("waiting for another set-up", async () => {
      while (!tryLock()) await sleep(pollMs, undefined, { signal: job.signal });
    });
  }
  try {
    await work();
  } finally {
    rmSync(lock, { force: true });
  }
}

function tryLock() {
  try {
    symlinkSync(`${process.pid}`, lock);
    return true;
  } catch (error) {
    // Where no link can be made, the set-up goes on without the lock.
    if (codeOf(error) !== "EEXIST") return true;
  }
  if (isStale()) rmSync(lock, { force: true });
  return false;
}

/** Whether the holder was killed. In a container, a later set-up may have the same process id. */
function isStale() {
  try {
    const holder = Number(readlinkSync(lock));
    return holder === process.pid || !process.kill(holder, 0);
  } catch (error) {
    return codeOf(error) === "ESRCH";
  }
}

/** @param {unknown} error */
function codeOf(error) {
  return /** @type {NodeJS.ErrnoException} */ (error).code;
}
