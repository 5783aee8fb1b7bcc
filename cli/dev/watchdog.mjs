// Cleans up after a local cluster when `epoxy dev` has ended in any way, which closes this
// process's standard input. Lines on standard input: `+PID` adds a process to kill and `-PID`
// removes it. `+"PATH"` adds a folder to delete and `-"PATH"` removes it.
// `+{"pid":PID,"data":"PATH"}` adds a PostgreSQL server, and `-` with the same text removes it. `.`
// removes all.
import { rmSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { killPostgres } from "./postgres-processes.mjs";

const deleteAttempts = 50;
const deleteRetryMs = 100;

const watched = new Set();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => undefined);

for await (const line of createInterface({ input: process.stdin })) {
  if (line === ".") watched.clear();
  else if (line.startsWith("+")) watched.add(line.slice(1));
  else watched.delete(line.slice(1));
}
const targets = [...watched].map((text) => JSON.parse(text));
for (const pid of targets) if (typeof pid === "number") kill(pid);
await Promise.allSettled(targets.filter((target) => typeof target === "object").map(killPostgres));
for (const folder of targets) if (typeof folder === "string") await deleteFolder(folder);

/**
 * Kills the process group too, if the process leads one: Redis forks a child to rewrite its log.
 */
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
