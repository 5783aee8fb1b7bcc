/**
 * A process that kills a job's process groups if this process dies, which it sees as the end of its
 * input. Without it, a supervisor's SIGKILL to our process group would miss the job, which is in
 * another one.
 */
import { spawn } from "node:child_process";

export type Guard = { watch(group: number): void; stop(): void };

/**
 * The job's first group has the id of its session. Programs such as `timeout` start more groups,
 * which the guard finds in /proc. A scan is not atomic, so it is repeated. Only the last line of a
 * stat file is parsed, because a program's name may contain a newline.
 *
 * The job already runs when its group becomes known. If this process dies in between, the guard
 * finds the groups by a variable of the job. It searches twice, because the environment of a
 * process reads as empty during exec.
 */
const script = `
kill_group_of() (
  stat=
  while read -r line; do stat=$line; done < \${1%/*}/stat
  set -- \${stat##*") "}
  [ $# -ge 4 ] && [ $4 = \${session:-$4} ] && kill -s KILL -- -$3
)
if read -r session; then
  read -r _
  kill -s KILL -- -$session
  for scan in 1 2 3; do
    for file in $(grep -lsF " $session " /proc/[0-9]*/stat); do kill_group_of $file; done
  done
  exit
fi
for delay in 0 1; do
  sleep $delay
  for file in $(grep -lsF "$1" /proc/[0-9]*/environ); do kill_group_of $file; done
done`;

/**
 * Call it before the job starts.
 * @param variable `NAME=VALUE` from the environment of this job and of no other
 */
export function startGuard(variable: string): Guard | null {
  const guard = spawn("/bin/sh", ["-c", script, "guard", variable], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // An image without a shell runs the job unguarded.
  guard.on("error", () => undefined);
  if (guard.pid === undefined) return null;
  guard.stdin?.on("error", () => undefined);
  return {
    watch: (group) => void guard.stdin?.write(`${group}\n`),
    stop: () => void guard.kill("SIGKILL"),
  };
}
