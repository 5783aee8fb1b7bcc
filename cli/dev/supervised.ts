/** Runs one process of the cluster: starts it, restarts it when it dies, and stops it. */
import type { ChildProcess } from "node:child_process";
import { closeSync, fstatSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../exit.ts";
import { readLogTail } from "./logs.ts";
import {
  killPostgres,
  type Postmaster,
  postmasterStatus,
  signalPostgres,
} from "./postgres-processes.mjs";
import { type Command, spawnCommand } from "./spawn.ts";
import type { Watchdog } from "./watchdog.ts";

export type ProcessSpec = Command & {
  /** The name for messages, such as "dc-1 server". */
  readonly name: string;
  /** The file for all output of the process. */
  readonly logFile: string;
  /** The time for a graceful shutdown, before SIGKILL. */
  readonly graceMs: number;
  /**
   * Writes the files of the process again, which may have been deleted since it last ran.
   * @returns the command to run
   */
  readonly beforeRestart?: () => Command;
  /**
   * The data directory, if the process is a PostgreSQL server. Signals then go to all processes of
   * that server.
   */
  readonly postgresData?: string;
};

export type Watching = {
  readonly watchdog: Watchdog;
  readonly restart: boolean;
  /** Called when the process ended although it was not stopped. */
  readonly onDied?: (died: Died) => void;
  readonly onRestarted?: (pid: number) => void;
};
export type Died = {
  readonly name: string;
  readonly how: string;
  readonly tail: string;
  readonly logFile: string;
};

export type Supervised = {
  readonly name: string;
  /** null while it is down. */
  pid(): number | null;
  /**
   * Shuts the process down gracefully, and by SIGKILL if that takes too long. Resolves when it has
   * ended. It is not restarted.
   */
  stop(): Promise<void>;
  /** Ends the process by SIGKILL. It stays down until `start`. */
  kill(): Promise<void>;
  /** Pauses or resumes the process. */
  signal(signal: "SIGSTOP" | "SIGCONT"): void;
  start(): void;
};

const restartAfterMs = 1_000;

export function supervise(spec: ProcessSpec, watching: Watching): Supervised {
  let running: Running | null = null;
  let wanted = true;
  let timer: NodeJS.Timeout | null = null;

  function onEnd(what: Died): void {
    running = null;
    if (!wanted) return;
    watching.onDied?.(what);
    if (!watching.restart) return;
    timer = setTimeout(() => {
      if (!wanted) return;
      const pid = restart();
      if (pid !== null) watching.onRestarted?.(pid);
    }, restartAfterMs);
  }

  function restart(): number | null {
    wanted = true;
    // A pending restart would start a second process.
    if (timer !== null) clearTimeout(timer);
    try {
      running = launch({ ...spec, ...spec.beforeRestart?.() }, watching.watchdog, onEnd);
    } catch (error) {
      onEnd({ name: spec.name, how: messageOf(error), tail: "", logFile: spec.logFile });
    }
    return running?.child.pid ?? null;
  }

  async function end(how: typeof shutDown): Promise<void> {
    wanted = false;
    if (timer !== null) clearTimeout(timer);
    if (running !== null) await how(running, spec);
  }

  running = launch(spec, watching.watchdog, onEnd);
  return {
    name: spec.name,
    pid: () => running?.child.pid ?? null,
    stop: () => end(shutDown),
    kill: () => end(kill),
    signal(signal) {
      if (running?.postmaster) signalPostgres(running.postmaster.pid, signal);
      else running?.child.kill(signal);
    },
    start: () => void (running === null && restart()),
  };
}

type Running = {
  readonly child: ChildProcess;
  readonly postmaster: Postmaster | null;
  readonly gone: Promise<void>;
};

function launch(spec: ProcessSpec, watchdog: Watchdog, onEnd: (died: Died) => void): Running {
  mkdirSync(dirname(spec.logFile), { recursive: true });
  const log = openSync(spec.logFile, "a+");
  const logFrom = fstatSync(log).size;
  let child: ChildProcess;
  try {
    child = spawnCommand(spec, log);
  } catch (error) {
    closeSync(log);
    throw error;
  }
  const { pid } = child;
  const postmaster =
    pid === undefined || spec.postgresData === undefined ? null : { pid, data: spec.postgresData };
  if (pid !== undefined) watchdog.add(postmaster ?? pid);
  const gone = new Promise<void>((resolve) => {
    let ended = false;
    const end = (how: string) => {
      if (ended) return;
      ended = true;
      if (pid !== undefined) watchdog.remove(postmaster ?? pid);
      const tail = readLogTail(log, logFrom);
      closeSync(log);
      resolve();
      onEnd({ name: spec.name, how, tail, logFile: spec.logFile });
    };
    child.once("error", (error) => end(error.message));
    child.once("exit", (code, signal) => end(signal === null ? `exit code ${code}` : signal));
  });
  return { child, postmaster, gone };
}

async function shutDown(running: Running, { graceMs }: ProcessSpec): Promise<void> {
  const { child, postmaster, gone } = running;
  // The script that runs initdb would end without its child.
  if (postmaster !== null && postmasterStatus(postmaster) === null) return kill(running);
  // SIGINT is PostgreSQL's fast shutdown. After SIGTERM it would wait for every client, such as an
  // open psql.
  child.kill(postmaster === null ? "SIGTERM" : "SIGINT");
  const late = new AbortController();
  const timeout = sleep(graceMs, "late", { signal: late.signal }).catch(() => "ended");
  if ((await Promise.race([gone, timeout])) === "late") await kill(running);
  late.abort();
}

async function kill({ child, postmaster, gone }: Running): Promise<void> {
  if (postmaster === null) child.kill("SIGKILL");
  else await killPostgres(postmaster);
  await gone;
}
