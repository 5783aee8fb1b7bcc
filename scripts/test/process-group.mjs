// Runs each program in its own process group, so that all processes it leaves running can be ended.
import { spawn } from "node:child_process";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../setup/run.mjs";

/** The time between SIGTERM and SIGKILL. A local cluster needs it to stop its datacenters in order. */
const graceMs = 15_000;

/** A terminal sends Ctrl-C to npm and to its children, and npm sends it to them again. Only a later signal is a second Ctrl-C. */
const sameCtrlCMs = 1_000;

/** @type {Set<number>} the process groups that run now */
const groups = new Set();
/** @type {number | null} */
let endingSinceMs = null;

/**
 * Runs a program to its end, and then ends all processes that it left running.
 *
 * @param {readonly [string, ...string[]]} words
 * @returns {Promise<boolean>} whether it succeeded
 */
export function runGroup([program, ...args]) {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { cwd: root, detached: true, stdio: ["ignore", "inherit", "inherit"] });
    child.once("error", reject);
    const { pid } = child;
    if (pid === undefined) return;
    groups.add(pid);
    child.once("exit", (code) => {
      // After a signal, `endGroups` ends the groups, so that the processes of this one still get their time. The promise stays pending.
      if (endingSinceMs !== null) return;
      signalGroup(pid, "SIGKILL");
      groups.delete(pid);
      resolve(code === 0);
    });
  });
}

/** Makes the signals that end this process end every group first: in order, or at once after a second signal. */
export function endGroupsOnSignals() {
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"])) {
    process.on(signal, () => void endGroups(128 + constants.signals[signal]));
  }
}

/** @param {number} exitCode */
async function endGroups(exitCode) {
  /** @param {NodeJS.Signals | 0} signal */
  const signalAll = (signal) => [...groups].filter((group) => signalGroup(group, signal)).length;
  const atOnce = endingSinceMs !== null;
  if (endingSinceMs !== null && Date.now() - endingSinceMs < sameCtrlCMs) return;
  endingSinceMs ??= Date.now();
  signalAll("SIGTERM");
  for (const endMs = Date.now() + graceMs; !atOnce && Date.now() < endMs && signalAll(0) > 0; ) await sleep(100);
  signalAll("SIGKILL");
  process.exit(exitCode);
}

/**
 * @param {number} group
 * @param {NodeJS.Signals | 0} signal
 * @returns whether the group still has a process
 */
function signalGroup(group, signal) {
  try {
    return process.kill(-group, signal);
  } catch {
    return false;
  }
}
