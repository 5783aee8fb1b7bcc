/**
 * A process that kills a job if this process dies, which it sees as the end of its input. SIGKILL
 * cannot be forwarded, so the job would otherwise outlive its lock.
 */
import { spawn } from "node:child_process";
import { extname } from "node:path";
import type { Writable } from "node:stream";
import { fileURLToPath } from "node:url";
import type { JobScope, JobState } from "./processes.ts";

export type Guard = {
  /** Takes a line with the pid of the first process. The guard waits until all writers close it. */
  readonly input: Writable;
  update(state: JobState): void;
  stop(): void;
};

/**
 * A shell waits, because it is much smaller than Node. It stops the job's own group at once, and
 * kills what it can by itself if kill.ts fails. The paths are in variables, so that a `pkill
 * -f` for this process spares the guard.
 */
const script = `
state=
while read -r line; do state=$line; done
set -- $state
[ $# -gt 0 ] || exit
kill -s STOP -- "-$1"
"$GUARD_RUNTIME" "$GUARD_PROGRAM" "$@" || kill -s KILL -- "-$1" "$1"`;

/** Call it before the job starts. null in an image without a shell. */
export function startGuard(scope: JobScope): Guard | null {
  const extension = extname(import.meta.url);
  const guard = spawn("/bin/sh", ["-c", script], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
    // The job may delete our working directory.
    cwd: "/",
    env: {
      ...process.env,
      GUARD_RUNTIME: process.execPath,
      GUARD_PROGRAM: fileURLToPath(new URL(`kill${extension}`, import.meta.url)),
      GUARD_SCOPE: JSON.stringify(scope),
      NODE_OPTIONS: extension === ".ts" ? `--import=${import.meta.resolve("tsx")}` : "",
    },
  });
  guard.on("error", () => undefined);
  if (guard.pid === undefined) return null;
  guard.stdin.on("error", () => undefined);
  let last = "";
  return {
    input: guard.stdin,
    update({ first, known }) {
      const line = `${[first ?? "none", ...known].join(" ")}\n`;
      if (line !== last) guard.stdin.write(line);
      last = line;
    },
    stop: () => void guard.kill("SIGKILL"),
  };
}
