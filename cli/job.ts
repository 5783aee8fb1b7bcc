/**
 * A command with all the processes that it starts, as one unit to signal and to wait for.
 *
 * Without a terminal, the command leads a new session and process group. At a terminal it must stay
 * in our group: Node can start a new group only together with a new session, which would lose
 * /dev/tty and job control. There its processes are found by ancestry, and orphans by a variable in
 * their environment. In both cases a daemon that starts its own session leaves the job.
 */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants as files, openSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { isatty } from "node:tty";
import { type Backoff, backoffMs } from "../retry/backoff.ts";
import { CommandError } from "./exit.ts";
import { startGuard } from "./job-guard.ts";
import { listProcesses, type ProcessEntry } from "./process-table.ts";

export type Job = {
  signal(name: NodeJS.Signals): void;
  /**
   * The exit code of the first process, once all have exited.
   * @throws CommandError if the command cannot be started
   */
  readonly done: Promise<number>;
};
export type JobOptions = {
  readonly env: NodeJS.ProcessEnv;
  readonly stdio: StdioOptions;
  /** Written to standard input, which must be a pipe. The command need not read it. */
  readonly input?: string | Uint8Array;
  /**
   * Called once if processes are still running a while after the first one has exited. null: the
   * job ends with its first process.
   */
  readonly onLeftovers: ((pids: readonly number[]) => void) | null;
};

const pollBackoff: Backoff = { firstMs: 10, maxMs: 250 };
const leftoversAfterMs = 2_000;
/** Its name has our pid, so that nested locks do not overwrite each other's. */
const marker = `_EPOXY_LOCK_${process.pid}`;
const spawnFailures: Readonly<Record<string, string>> = {
  ENOENT: "command not found. Check its name, PATH, and the #! line of a script",
  EACCES: "permission denied. Check that it is an executable file",
};

export function startJob(
  [program = "", ...args]: readonly string[],
  { env, stdio, input, onLeftovers }: JobOptions,
): Job {
  const detached = !hasTerminal();
  const id = randomUUID();
  const guard = detached ? startGuard(`${marker}=${id}`) : null;
  let child: ChildProcess | undefined;
  try {
    child = spawn(program, args, { stdio, detached, env: { ...env, [marker]: id } });
  } finally {
    if (child?.pid === undefined) guard?.stop();
    else guard?.watch(child.pid);
  }
  const { pid } = child;
  const exited = once(child, "exit").then(
    ([code, name]) => (code as number | null) ?? 128 + constants.signals[name as NodeJS.Signals],
    (error: NodeJS.ErrnoException) =>
      Promise.reject(
        new CommandError(
          `cannot run ${program}: ${spawnFailures[error.code ?? ""] ?? error.message}`,
        ),
      ),
  );
  if (pid === undefined) return { signal: () => undefined, done: exited };
  if (input !== undefined) child.stdin?.on("error", () => undefined).end(input);
  const scan = createScan(child, pid);
  const done = exited.then(async (code) => {
    if (onLeftovers !== null) await untilEmpty(() => scan().members, onLeftovers);
    guard?.stop();
    return code;
  });
  return {
    done,
    signal(name) {
      const { self, members } = scan();
      if (self === undefined) return send(detached ? -pid : pid, name);
      // Signalling the group is atomic, so it also reaches a process that was forked after the
      // scan.
      const hasGroup = members.some(({ group }) => group === pid);
      if (hasGroup) send(-pid, name);
      // The terminal has sent Ctrl-C to its whole foreground group. Many programs take a second one
      // as "abort the cleanup".
      const isCtrlC = name === "SIGINT" && isatty(0) && self.isForeground;
      for (const member of members)
        if (member.group !== pid && !(isCtrlC && member.group === self.group))
          send(member.pid, name);
    },
  };
}

function createScan(
  child: ChildProcess,
  pid: number,
): () => { self: ProcessEntry | undefined; members: ProcessEntry[] } {
  let known = new Set<number>();
  return () => {
    const all = listProcesses();
    const self = all.find((each) => each.pid === process.pid);
    const isRunning = child.exitCode === null && child.signalCode === null;
    const neighbors = all.filter(({ session }) => session === self?.session);
    const found = new Set([
      ...all.filter((each) => each.session === pid || (isRunning && each.pid === pid)),
      ...neighbors.filter((each) => known.has(each.pid) || each.hasVariable(marker)),
    ]);
    // Iteration over a Set includes what is added meanwhile, so this finds all descendants.
    for (const member of found)
      for (const each of neighbors) if (each.parent === member.pid) found.add(each);
    const members = [...found];
    known = new Set(members.map((each) => each.pid));
    return { self, members };
  };
}

async function untilEmpty(
  members: () => readonly ProcessEntry[],
  onLeftovers: (pids: readonly number[]) => void,
): Promise<void> {
  const beganMs = performance.now();
  let isReported = false;
  for (let polls = 0; ; polls++) {
    const left = members();
    // A scan is not atomic: it misses both processes if one forks and exits meanwhile. So an empty
    // one is repeated.
    if (left.length === 0 && members().length === 0) return;
    if (!isReported && left.length > 0 && performance.now() - beganMs > leftoversAfterMs) {
      isReported = true;
      onLeftovers(left.map(({ pid }) => pid));
    }
    await sleep(backoffMs(pollBackoff, polls));
  }
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync("/dev/tty", files.O_RDONLY | files.O_NONBLOCK));
    return true;
  } catch {
    return false;
  }
}

function send(target: number, name: NodeJS.Signals): void {
  try {
    process.kill(target, name);
  } catch {
    // It has exited, or runs as another user. In that case we can only keep waiting for it.
  }
}
