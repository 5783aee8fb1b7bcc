/**
 * Lists the processes of this machine: from /proc on Linux, and with `ps` elsewhere. Node has no
 * API for this.
 */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

export type ProcessSource = "proc" | "ps";
export type ProcessEntry = {
  /** The pid and the start time, which tell it from a later process with the same pid. */
  readonly id: string;
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  /** null from `ps`, which does not report sessions on macOS. */
  readonly session: number | null;
  readonly isSessionLeader: boolean;
  /** Whether its group is the foreground group of its terminal. */
  readonly isForeground: boolean;
  /** Whether it was started with this environment variable. false if that cannot be read. */
  hasVariable(name: string): boolean;
};

/** Counted from the state, in /proc/PID/stat. */
const START_TIME_FIELD = 19;

/**
 * Leaves out zombies: they do no work, and in a container without an init process they stay
 * forever. Empty if the table cannot be read, as in a chroot without /proc.
 */
export function listProcesses(
  source: ProcessSource = process.platform === "linux" ? "proc" : "ps",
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
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  const [state, parent, group, session, , foreground] = fields;
  if (state === "Z" || state === "X") return [];
  const ids = {
    id: `${name}@${fields[START_TIME_FIELD]}`,
    pid: Number(name),
    parent: Number(parent),
    group: Number(group),
    session: Number(session),
    isSessionLeader: session === name,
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
  const args = ["-A", "-ww", "-o", "pid=,ppid=,pgid=,stat=,lstart=,command=", withEnvironment];
  const lines = execFileSync("/bin/ps", args, {
    encoding: "latin1",
    env: { LC_ALL: "C" },
    maxBuffer: Number.POSITIVE_INFINITY,
  }).split("\n");
  return lines.flatMap((line) => {
    const [, pid, parent, group, state] = /^\s*(\d+)\s+(\d+)\s+(\d+)\s+(\S+)/.exec(line) ?? [];
    if (state === undefined || state.startsWith("Z")) return [];
    const ids = {
      id: `${pid}@${/\d\d:\d\d:\d\d/.exec(line)?.[0]}`,
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      session: null,
      isSessionLeader: state.includes("s"),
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
