/** A real PostgreSQL for a test, with the files of deploy/postgres. */

import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, openSync, readFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  epoxyRoleUrl,
  type PostgresSettings,
  postgresData,
  postgresProgramsFor,
  writePostgresFiles,
} from "../../cli/dev/postgres-files.ts";
import { killPostgres, postmasterStatus } from "../../cli/dev/postgres-processes.mjs";
import { spawnCommand } from "../../cli/dev/spawn.ts";
import { dataRoot } from "./data-root.ts";
import { deleteAtExit, killAtExit } from "./leftovers.ts";
import { freePort } from "./ports.ts";
import { hangTimeoutMs } from "./wait.ts";

const startAttempts = 3;
const adminPassword = "admin-test-password";

export type TestPostgres = {
  /** The ordinary role `epoxy`, in the database `epoxy` that it owns. */
  readonly url: string;
  /** The superuser, in the same database. */
  readonly adminUrl: string;
  readonly port: number;
  /** Holds the configuration and the data directory, which outlive kill() and restart(). */
  readonly folder: string;
  /** The data directory. */
  readonly data: string;
  /** The folder of its programs. Spawn them with the options of `postgresUser()`. */
  readonly bin: string;
  /** The postmaster. `signalPostgres` pauses and resumes the whole server. */
  pid(): number;
  /** Its output since the last start. */
  log(): string;
  /** SIGKILL to all its processes; resolves when they have ended. */
  kill(): Promise<void>;
  /** A fast shutdown, which writes a checkpoint and keeps the files. */
  shutDown(): Promise<void>;
  /**
   * Starts it with the same files on the same port, after killing it if it runs. `more` applies to
   * this start only.
   */
  restart(more?: PostgresSettings): Promise<void>;
  /** Ends it and removes its files. */
  stop(): Promise<void>;
};

export type StartPostgresOptions = {
  /** These override the shipped settings: `{ fsync: "off" }`. */
  readonly settings?: PostgresSettings;
  /**
   * Fills the data directory in place of initdb, as with a base backup. The directory does not
   * exist yet.
   */
  readonly fill?: (data: string) => Promise<void>;
};

/**
 * Starts PostgreSQL on a free port of the loopback.
 * @throws Error where it is not installed or does not come up
 */
export async function startPostgres({
  settings = {},
  fill,
}: StartPostgresOptions = {}): Promise<TestPostgres> {
  const folder = await mkdtemp(join(dataRoot, "epoxy-postgres-"));
  deleteAtExit(folder);
  await fill?.(postgresData(folder));
  for (let attempt = 1; ; attempt++) {
    const place = { folder, port: await freePort(), settings };
    try {
      return handleFor(place, await launch(place));
    } catch (error) {
      if (attempt === startAttempts) throw error;
    }
  }
}

type Place = {
  readonly folder: string;
  readonly port: number;
  readonly settings: PostgresSettings;
};

function handleFor(place: Place, first: ChildProcess): TestPostgres {
  const { folder, port, settings } = place;
  let child = first;
  const kill = () => end(child, folder);
  return {
    url: epoxyRoleUrl(port),
    adminUrl: `postgres://postgres:${adminPassword}@127.0.0.1:${port}/epoxy`,
    port,
    folder,
    data: postgresData(folder),
    bin: postgresProgramsFor(folder),
    pid: () => child.pid as number,
    log: () => logOf(folder),
    kill,
    async shutDown() {
      if (hasEnded(child)) return;
      child.kill("SIGINT");
      await once(child, "exit");
    },
    async restart(more = {}) {
      await kill();
      child = await launch({ ...place, settings: { ...settings, ...more } });
    },
    async stop() {
      await kill();
      await rm(folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
    },
  };
}

async function launch(place: Place): Promise<ChildProcess> {
  const { folder, port } = place;
  const deadlineMs = performance.now() + hangTimeoutMs;
  let child = spawnServer(place);
  while (
    !["ready", "standby"].includes(
      postmasterStatus({ pid: child.pid as number, data: postgresData(folder) }) ?? "",
    )
  ) {
    const isLate = performance.now() > deadlineMs;
    // The backends of a postmaster that a test killed by its id take a moment to exit.
    if (hasEnded(child) && !isLate && logOf(folder).includes("pre-existing shared memory block"))
      child = spawnServer(place);
    else if (hasEnded(child) || isLate) {
      await end(child, folder);
      throw new Error(`PostgreSQL on port ${port} did not come up:\n${logOf(folder).slice(-4000)}`);
    }
    await sleep(20);
  }
  return child;
}

function spawnServer(place: Place): ChildProcess {
  const log = openSync(join(place.folder, "log"), "w");
  try {
    const child = spawnCommand(
      writePostgresFiles({ ...place, adminPassword, isTemporary: true }),
      log,
    );
    killAtExit(child, postgresData(place.folder));
    return child;
  } finally {
    closeSync(log);
  }
}

function logOf(folder: string): string {
  return existsSync(join(folder, "log")) ? readFileSync(join(folder, "log"), "utf8") : "";
}

function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null;
}

async function end(child: ChildProcess, folder: string): Promise<void> {
  if (hasEnded(child)) return;
  await Promise.all([
    once(child, "exit"),
    killPostgres({ pid: child.pid as number, data: postgresData(folder) }),
  ]);
}
