/**
 * A command with all the processes that it starts, as one unit to signal and to wait for.
 *
 * Without a terminal, the command leads a new session and process group. At a terminal it must stay
 * in our group: Node can start a new group only together with a new session, which would lose
 * /dev/tty and job control. There its processes are found by ancestry, and orphans by a variable in
 * their environment. In both cases a guard kills them if this process dies.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { closeSync, constants as files, openSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { isatty } from "node:tty";
import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import { CommandError } from "../exit.ts";
import { type Guard, startGuard } from "./guard.ts";
import { announcedTo, type Launch, type Stdio } from "./launch.ts";
import type { Pipe } from "./pipe.ts";
import { listProcesses, type ProcessEntry, type ProcessSource } from "./process-table.ts";
import { type JobScope, type JobState, scanJob, send } from "./processes.ts";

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
  readonly stdio: Stdio;
  /**
   * Replaces standard input. The command need not read it. Without a pipe it arrives through a
   * socket.
   */
  readonly input?: { readonly bytes: string | Uint8Array; readonly pipe: Pipe | null };
  /**
   * Called once if processes are still running a while after the first one has exited. null: the
   * job ends with its first process.
   */
  readonly onLeftovers: ((pids: readonly number[]) => void) | null;
  /** Default: that of this system. */
  readonly source?: ProcessSource;
};

const pollBackoff: Backoff = { firstMs: 10, maxMs: 250 };
const leftoversAfterMs = 2_000;
const spawnFailures: Readonly<Record<string, string>> = {
  ENOENT: "command not found. Check its name, PATH, and the #! line of a script",
  EACCES: "permission denied. Check that it is an executable file",
};

/** Our own group and session. They never change, and reading them takes a scan. */
let place: JobScope["shared"] = null;

export function startJob(
  command: readonly string[],
  { env, stdio, input, onLeftovers, source }: JobOptions,
): Job {
  const [program] = command;
  const detached = !hasTerminal();
  if (!detached) place ??= placeOfThisProcess(source);
  // Its name is random, so that nested locks do not overwrite each other's.
  const marker = `_EPOXY_LOCK_${randomBytes(8).toString("hex")}`;
  const scope = { marker, shared: detached ? null : place, source };
  const { child, guard } = spawnGuarded(scope, detached, {
    command,
    env: { ...env, [marker]: "1" },
    stdio: input === undefined ? stdio : [input.pipe?.readFd ?? "pipe", ...stdio.slice(1)],
  });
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
  if (input !== undefined) {
    if (input.pipe !== null) closeSync(input.pipe.readFd);
    const writer = input.pipe?.writer ?? child.stdin;
    writer?.on("error", () => undefined).end(input.bytes);
    // A background process may keep the input open without reading it.
    const discard = () => writer?.destroy();
    exited.then(discard, discard);
  }
  if (pid === undefined) return { signal: () => undefined, done: exited };
  let state: JobState = { first: pid, known: [] };
  const scan = () => {
    const { all, members, state: next } = scanJob(scope, state);
    const self = all.find((each) => each.pid === process.pid);
    // A table without this process could not be read.
    if (self !== undefined) state = next;
    guard?.update(state);
    return { self, members };
  };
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

function spawnGuarded(
  scope: JobScope,
  detached: boolean,
  launch: Launch,
): { child: ChildProcess; guard: Guard | null } {
  const guard = startGuard(scope);
  const start = ({ command: [program = "", ...args], env, stdio }: Launch) =>
    spawn(program, args, { stdio: [...stdio], detached, env });
  let child: ChildProcess | undefined;
  try {
    try {
      child = start(guard === null ? launch : announcedTo(guard.input, launch));
    } catch (error) {
      // The launcher enlarges the arguments and the environment, which may fit without it.
      if ((error as NodeJS.ErrnoException).code !== "E2BIG") throw error;
      child = start(launch);
    }
    return { child, guard };
  } finally {
    if (child?.pid === undefined) guard?.stop();
    else guard?.update({ first: child.pid, known: [] });
  }
}

function placeOfThisProcess(source: ProcessSource | undefined): JobScope["shared"] {
  const self = listProcesses(source).find(({ pid }) => pid === process.pid);
  return self === undefined ? null : { group: self.group, session: self.session };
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
