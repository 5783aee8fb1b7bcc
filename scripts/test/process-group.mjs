// Runs each program in its own process group, so that all processes it leaves running can be ended.
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { root } from "../setup/run.mjs";

/**
 * The time between SIGTERM and SIGKILL. A local cluster needs it to stop its datacenters in order.
 */
const graceMs = 15_000;

/**
 * A terminal sends Ctrl-C to npm and to its children, and npm sends it to them again. Only a later
 * signal is a second Ctrl-C.
 */
const sameCtrlCMs = 1_000;

/** @type {Set<number>} the process groups that run now */
const groups = new Set();
/** @type {number | null} */
let endingSinceMs = null;

/**
 * Runs a program to its end, and then ends all processes that it left running.
 *
 * @param {readonly [string, ...string[]]} words
 * @param {{ output?: number | "inherit", env?: NodeJS.ProcessEnv, isBackground?: boolean }} options
 *   `output` is a file descriptor
 * @returns {Promise<boolean>} whether it succeeded
 */
export function runGroup(
  [program, ...args],
  { output = "inherit", env = process.env, isBackground = false } = {},
) {
  return new Promise((resolve, reject) => {
    if (endingSinceMs !== null) return;
    const child = spawn(program, args, {
      cwd: root,
      env,
      detached: true,
      stdio: ["ignore", output, output],
    });
    child.once("error", reject);
    const { pid } = child;
    if (pid === undefined) return;
    groups.add(pid);
    if (isBackground) lowerPriority(pid);
    child.once("exit", (code) => {
      // After a signal, `endGroups` ends the groups, so that the processes of this one still get
      // their time. The promise stays pending.
      if (endingSinceMs !== null) return;
      signalGroup(pid, "SIGKILL");
      groups.delete(pid);
      resolve(code === 0);
    });
  });
}

/**
 * Leaves a process and its future children only the CPU time that no other process wants. With
 * autogrouping, Linux divides the CPU among sessions before it looks at their processes, so the
 * session needs the nice value too (sched(7)).
 *
 * @param {number} pid of a session leader
 */
function lowerPriority(pid) {
  const nice = constants.priority.PRIORITY_LOW;
  try {
    setPriority(pid, nice);
    writeFileSync(`/proc/${pid}/autogroup`, `${nice}`);
  } catch {
    // The system has no autogroups, or the process has already ended.
  }
}

/**
 * Makes the signals that end this process end every group first: in order, or at once after a
 * second signal.
 */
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
  for (const endMs = Date.now() + graceMs; !atOnce && Date.now() < endMs && signalAll(0) > 0; )
    await sleep(100);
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
