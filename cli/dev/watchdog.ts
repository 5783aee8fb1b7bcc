import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import type { Postmaster } from "./postgres-processes.mjs";

/**
 * The id of a process to kill, a PostgreSQL server to kill, or the absolute path of a folder to
 * delete.
 */
export type Target = number | Postmaster | string;

export type Watchdog = {
  add(target: Target): void;
  remove(target: Target): void;
  /** Ends the watchdog. All processes must have ended before. */
  end(): void;
};

/**
 * Starts a separate process that kills the cluster's processes and deletes its temporary folders
 * when this process ends, even by `kill -9`.
 */
export function createWatchdog(): Watchdog {
  const watched = new Set<string>();
  let ended = false;
  let watcher = start();

  function start(): ChildProcess {
    const child = spawn(
      process.execPath,
      [fileURLToPath(new URL("watchdog.mjs", import.meta.url))],
      {
        detached: true,
        stdio: ["pipe", "ignore", "ignore"],
      },
    );
    // A write fails if the watchdog process was just killed. The next one gets the whole list.
    child.stdin?.on("error", () => undefined);
    child.once("exit", () => {
      if (ended) return;
      watcher = start();
    });
    for (const target of watched) child.stdin?.write(`+${target}\n`);
    child.unref();
    return child;
  }
  const send = (text: string) => void watcher.stdin?.write(`${text}\n`);
  return {
    add(target) {
      watched.add(JSON.stringify(target));
      send(`+${JSON.stringify(target)}`);
    },
    remove(target) {
      watched.delete(JSON.stringify(target));
      send(`-${JSON.stringify(target)}`);
    },
    end() {
      ended = true;
      send(".");
      watcher.stdin?.end();
    },
  };
}
