/**
 * Lists the processes of this machine: from /proc on Linux, and with `ps` elsewhere. Node has no
 * API for this.
 */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

export type ProcessEntry = {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** The `ps` of macOS does not report sessions. There this is the process group. */
  readonly session: number;
  /** Whether its group is the foreground group of its terminal. */
  readonly isForeground: boolean;
  /** Whether it was started with this environment variable. false if that cannot be read. */
  hasVariable(name: string): boolean;
};

/**
 * Leaves out zombies: they do no work, and in a container without an init process they stay
 * forever. Empty if the table cannot be read, as in a chroot without /proc.
 */
export function listProcesses(
  source: "proc" | "ps" = process.platform === "linux" ? "proc" : "ps",
): ProcessEntry[] {
  try {
    return source === "proc" ? readdirSync("/proc").flatMap(fromProc) : fromPs();
  } catch {
    return [];
  }
}

function fromProc(name: string): ProcessEntry[] {
  const stat = /^\d+$/.test(name) ? readIfThere(`/proc/${name}/stat`) : "";
  if (stat === "") return [];
  // The program's name, in parentheses, may contain spaces and parentheses itself.
  const [state, parent, group, session, , foreground] = stat
    .slice(stat.lastIndexOf(")") + 2)
    .split(" ");
  if (state === "Z" || state === "X") return [];
  const ids = {
    pid: Number(name),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
  };
  const hasVariable = (variable: string) =>
    `\0${readIfThere(`/proc/${name}/environ`)}`.includes(`\0${variable}=`);
  return [{ ...ids, isForeground: foreground === group, hasVariable }];
}

/** Empty if the process has exited, or belongs to another user. */
function readIfThere(path: string): string {
  try {
    return readFileSync(path, "latin1");
  } catch {
    return "";
  }
}

function fromPs(): ProcessEntry[] {
  const withEnvironment = process.platform === "darwin" ? "-E" : "e";
  const args = ["-A", "-ww", "-o", "pid=,ppid=,pgid=,stat=,command=", withEnvironment];
  const lines = execFileSync("/bin/ps", args, {
    encoding: "latin1",
    maxBuffer: Number.POSITIVE_INFINITY,
  }).split("\n");
  return lines.flatMap((line) => {
    const [, pid, parent, group, state] = /^\s*(\d+)\s+(\d+)\s+(\d+)\s+(\S+)/.exec(line) ?? [];
    if (state === undefined || state.startsWith("Z")) return [];
    const ids = {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: Number(group),
    };
    return [
      {
        ...ids,
        isForeground: state.includes("+"),
        hasVariable: (variable: string) => line.includes(` ${variable}=`),
      },
    ];
  });
}
