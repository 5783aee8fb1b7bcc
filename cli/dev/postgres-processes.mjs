// Signals all processes of a PostgreSQL server. Each child of the postmaster leads its own process
// group, so a signal to the postmaster's group reaches none of them. This file is JavaScript
// because the watchdog runs it without a build.
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * @typedef {{ readonly pid: number, readonly data: string }} Postmaster the main process of a
 *   server, and its data directory
 */
/** @typedef {{ pid: number, parent: number, state: string }} Listed */

/**
 * Signals the postmaster and its descendants. SIGSTOP pauses the server, and SIGCONT resumes it.
 *
 * @param {number} pid
 * @param {"SIGSTOP" | "SIGCONT" | "SIGKILL"} signal
 * @returns {number[]} the ids of the processes
 */
export function signalPostgres(pid, signal) {
  const found = new Set([pid]);
  // Each process is stopped first, so that it cannot fork a child that the last listing misses.
  for (let known = 0; known < found.size; ) {
    known = found.size;
    for (const each of found) send(each, "SIGSTOP");
    for (const each of listProcesses()) if (found.has(each.parent)) found.add(each.pid);
  }
  for (const each of found) send(each, signal);
  return [...found];
}

/**
 * Ends a server as a crash of its machine does: by SIGKILL to all its processes. Resolves when they
 * have ended, because a new postmaster refuses to start until then.
 *
 * @param {Postmaster} postmaster
 */
export async function killPostgres({ pid, data }) {
  const killed = signalPostgres(pid, "SIGKILL");
  const segment = /^\s*\d+\s+(\d+)$/.exec(lockFileOf({ pid, data })[6] ?? "")?.[1];
  // A zombie holds no resources, and in a container without an init process nothing reaps it.
  while (listProcesses().some((each) => killed.includes(each.pid) && !each.state.startsWith("Z")))
    await sleep(10);
  // The System V shared memory segment would stay until a reboot if the data directory is deleted
  // next, and macOS allows only 32.
  if (segment !== undefined) spawnSync("ipcrm", ["-m", segment], { stdio: "ignore" });
}

/**
 * The status that `pg_ctl --wait` reads: "starting", "ready", "standby" or "stopping". null: this
 * postmaster has not written one.
 *
 * @param {Postmaster} postmaster
 */
export function postmasterStatus(postmaster) {
  return lockFileOf(postmaster)[7]?.trim() || null;
}

/**
 * The lines of the lock file, if it belongs to this postmaster. Line 7 has the key and id of the
 * shared memory segment, line 8 the status.
 *
 * @param {Postmaster} postmaster
 */
function lockFileOf({ pid, data }) {
  const lines = readOrEmpty(join(data, "postmaster.pid")).split("\n");
  return lines[0] === `${pid}` ? lines : [];
}

/** @returns {Listed[]} */
function listProcesses() {
  // Small Linux images have no ps.
  const rows =
    process.platform === "linux"
      ? readdirSync("/proc")
          .filter((name) => /^\d+$/.test(name))
          .map((name) => readOrEmpty(`/proc/${name}/stat`).replace(/^(\d+ )\(.*\)/s, "$1"))
      : (
          spawnSync("ps", ["-A", "-o", "pid=", "-o", "state=", "-o", "ppid="], { encoding: "utf8" })
            .stdout ?? ""
        ).split("\n");
  return rows.flatMap((row) => {
    const [pid, state, parent] = row.trim().split(/\s+/);
    return state === undefined ? [] : [{ pid: Number(pid), state, parent: Number(parent) }];
  });
}

/** @param {string} file */
function readOrEmpty(file) {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}

/**
 * @param {number} pid
 * @param {NodeJS.Signals} signal
 */
function send(pid, signal) {
  try {
    process.kill(pid, signal);
  } catch {
    // It had already ended.
  }
}
