// Cleans up after a local cluster when `epoxy dev` has ended in any way, which closes this process's standard input.
// Lines on standard input: `+PID` adds a process to kill and `-PID` removes it. `+"PATH"` adds a folder to delete and `-"PATH"` removes it.
// `.` removes all.
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const deleteAttempts = 50;
const deleteRetryMs = 100;

const watched = new Set();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);

for await (const line of createInterface({ input: process.stdin })) {
  if (line === ".") watched.clear();
  else if (line.startsWith("+")) watched.add(JSON.parse(line.slice(1)));
  else watched.delete(JSON.parse(line.slice(1)));
}
for (const pid of watched) if (typeof pid === "number") kill(pid);
for (const folder of watched) if (typeof folder === "string") await deleteFolder(folder);

/** Kills the process group too, if the process leads one: Redis forks a child to rewrite its log. */
function kill(pid) {
  for (const target of [-pid, pid]) {
    try {
      process.kill(target, "SIGKILL");
    } catch {
      // It had already ended.
    }
  }
}

/** Retries, because a process may create a file between the signal and its exit. */
async function deleteFolder(folder) {
  for (let attempt = 0; attempt < deleteAttempts; attempt++) {
    try {
      return rmSync(folder, { recursive: true, force: true });
    } catch {
      await sleep(deleteRetryMs);
    }
  }
}
