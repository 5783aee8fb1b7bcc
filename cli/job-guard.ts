/**
 * A process that kills a job's process group if this process dies, which it sees as the end of its input. Without it, a supervisor's
 * SIGKILL to our process group would miss the job, which is in another one.
 */
import { spawn } from "node:child_process";

export type Guard = { watch(group: number): void; stop(): void };

/**
 * The job already runs when its group becomes known. If this process dies in between, the guard finds the group in /proc by a variable of
 * the job. It searches twice, because the environment of a process reads as empty during exec.
 */
const script = `
if read -r group; then read -r _; kill -s KILL -- -$group; exit; fi
for delay in 0 1; do
  sleep $delay
  for file in $(grep -lsF "$1" /proc/[0-9]*/environ); do
    (read -r stat < \${file%/*}/stat && set -- \${stat##*") "} && kill -s KILL -- -$3)
  done
done`;

/** Call it before the job starts. @param variable `NAME=VALUE` from the environment of this job and of no other */
export function startGuard(variable: string): Guard | null {
  const guard = spawn("/bin/sh", ["-c", script, "guard", variable], { stdio: ["pipe", "ignore", "ignore"], detached: true });
  // An image without a shell runs the job unguarded.
  guard.on("error", () => undefined);
  if (guard.pid === undefined) return null;
  guard.stdin?.on("error", () => undefined);
  return { watch: (group) => void guard.stdin?.write(`${group}\n`), stop: () => void guard.kill("SIGKILL") };
}
